package plan

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/state"
)

// Keys of the commit message trailers that choose the data of a claim. Like DeleteVolume, they take effect only once:
// see MayDeleteData.
const (
	RestoreVolume  = trailer.RestoreVolume  // NAMESPACE/CLAIM@WHEN
	RenameVolume   = "Rename-Volume"        // OLD-NAMESPACE/OLD-CLAIM NEW-NAMESPACE/NEW-CLAIM
	AcceptDataLoss = trailer.AcceptDataLoss // NAMESPACE/CLAIM, or "all"
)

// transferKeys are the keys of TransferTrailers.
var transferKeys = []string{RestoreVolume, RenameVolume, AcceptDataLoss}

// TransferTrailers returns the trailers of a commit message that have these keys, valid or not.
func TransferTrailers(message string) (lines []string) {
	for _, key := range transferKeys {
		for _, value := range trailer.Values(key, message) {
			if line := key + ": " + strings.Join(strings.Fields(value), " "); !slices.Contains(lines, line) {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

// transferTrailer is a parsed line of TransferTrailers.
type transferTrailer struct {
	claim state.Key
	from  state.Key // the old claim of a rename
	// accepts is set for AcceptDataLoss. Without a claim, it is about all claims.
	accepts bool

	// A restore has at most one of these. Without any, it restores the newest backup.
	at     *metav1.Time
	id     string
	volume string
}

func (t transferTrailer) isRename() bool { return t.from != state.Key{} }

// backupID matches restic's short and full IDs.
var backupID = regexp.MustCompile(`^[0-9a-f]{8,64}$`)

const composeSyntax = "; a volume of a Compose project is PROJECT/VOLUME"

var (
	errRenameSyntax = errors.New("write " + RenameVolume + ": OLD-NAMESPACE/OLD-CLAIM NEW-NAMESPACE/NEW-CLAIM" +
		composeSyntax)
	errAcceptSyntax  = errors.New("write " + AcceptDataLoss + ": NAMESPACE/CLAIM, or all" + composeSyntax)
	errRestoreSyntax = errors.New("write " + RestoreVolume + ": NAMESPACE/CLAIM@WHEN, where WHEN is latest, " +
		"a date such as 2026-03-01, a time with its zone such as 2026-03-01T10:00:00Z, " +
		"a backup's ID, or a released volume" +
		composeSyntax)
)

func parseTransferTrailer(line string) (t transferTrailer, err error) {
	key, value, _ := strings.Cut(line, ": ")
	if key == AcceptDataLoss {
		t.accepts, t.claim = true, parseClaim(value)
		if t.claim.Name == "" && value != "all" {
			return t, errAcceptSyntax
		}
		return t, nil
	}
	if key == RenameVolume {
		from, to, _ := strings.Cut(value, " ")
		t.from, t.claim = parseClaim(from), parseClaim(to)
		if t.from.Name == "" || t.claim.Name == "" || t.from == t.claim {
			return t, errRenameSyntax
		}
		return t, nil
	}
	claim, when, _ := strings.Cut(value, "@")
	t.claim = parseClaim(claim)
	switch t.at = trailer.ParseWhen(when); {
	case t.claim.Name == "":
		return t, errRestoreSyntax
	case t.at != nil, when == "latest":
	case backupID.MatchString(when):
		t.id = when
	case len(validation.IsDNS1123Subdomain(when)) == 0:
		t.volume = when
	default:
		return t, errRestoreSyntax
	}
	return t, nil
}

// FutureRestores returns a problem for each line of TransferTrailers that names a time in the future.
func FutureRestores(lines []string, now time.Time) (problems []object.Problem) {
	for _, line := range lines {
		_, when, _ := strings.Cut(line, "@")
		if err := trailer.CheckPast(when, now); err != nil && strings.HasPrefix(line, RestoreVolume) {
			problems = append(problems, invalidTrailer(line, err))
		}
	}
	return problems
}

func invalidTrailer(line string, err error) object.Problem {
	message := quoteTrailer(line) + " in the commit message: " + err.Error()
	return object.Problem{Code: object.CodeInvalidValue, Message: message}
}

// parseClaim returns the key in NAMESPACE/CLAIM or PROJECT/VOLUME, or the zero Key if it is invalid.
func parseClaim(text string) state.Key {
	if namespace, name, ok := composeview.ParseVolume(text); ok {
		return state.Key{Namespace: namespace, Name: name}
	}
	return state.Key{}
}

// resolve replaces the names of Compose volumes with those of their claims. The two differ in more than their spelling
// if a volume has a name of its own, or a dot.
func (t *transferTrailer) resolve(r state.Reader, desired []Desired) {
	var declared []*corev1.PersistentVolumeClaim
	for i := range desired {
		if claim, ok := desired[i].Object.(*corev1.PersistentVolumeClaim); ok && claim.Namespace == t.claim.Namespace {
			declared = append(declared, claim)
		}
	}
	for _, key := range []*state.Key{&t.claim, &t.from} {
		if key.Name != "" {
			live := slices.Collect(state.List[*corev1.PersistentVolumeClaim](r, key.Namespace))
			key.Name, declared = cmp.Or(claimNamed(declared, key.Name), claimNamed(live, key.Name), key.Name), nil
		}
	}
}

// claimNamed returns the claim that has a name, or else the one whose Compose volume has it, or "".
func claimNamed(claims []*corev1.PersistentVolumeClaim, name string) (found string) {
	for _, claim := range claims {
		if claim.Name == name {
			return name
		}
		if composeview.NameOf(claim.Labels[dockeropts.ComposeVolumeLabel]) == name {
			found = claim.Name
		}
	}
	return found
}

// SkippedTrailer returns the note on a line that acts on data, in a commit that the cluster has passed over.
func SkippedTrailer(line, commit string) object.Problem {
	return ignoredTrailer(line, "commit "+commit+" was never the active one: to apply it, repeat it in a new commit")
}

// UnconfirmedTrailer is like SkippedTrailer, for a line that may be meant for another cluster. So it suggests nothing.
func UnconfirmedTrailer(line, commit string) object.Problem {
	return ignoredTrailer(line, "commit "+commit+" was held, and this one does not confirm it")
}

// OldTrailer returns the note on a line of TransferTrailers in a commit that may have been active before, as after a
// rebuild. Repeating a restore would then discard everything that was written since.
func OldTrailer(line string) object.Problem {
	why := "it may have been applied before: repeat it in a new commit only if you know that it was not"
	if strings.HasPrefix(line, RestoreVolume) {
		why += ", because a restore replaces all newer data"
	}
	return ignoredTrailer(line, why)
}

func ignoredTrailer(line, why string) object.Problem {
	message := quoteTrailer(line) + " has no effect, because " + why
	return object.Problem{Code: object.CodeRecommendation, Message: message}
}

// quoteTrailer returns a line in quotes. Any text may follow a key.
func quoteTrailer(line string) string {
	const maxBytes = 700 // two claims with the longest names
	return `"` + strings.ToValidUTF8(line[:min(len(line), maxBytes)], "") + `"`
}
