package simulate

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// likeness tells whether a new claim may be an old one under another name. The first rule is the strongest.
var likeness = []func(old, fresh state.Key) bool{
	func(old, fresh state.Key) bool { return old.Name == fresh.Name },
	func(old, fresh state.Key) bool {
		return isSibling(old, fresh) && firstWord(old.Name) == firstWord(fresh.Name)
	},
	isSibling,
}

// likelyRenames returns a plan.RenameVolume line for each abandoned claim that has exactly one likely successor.
func likelyRenames(before, after state.Reader, deletes []string) (lines []string) {
	gone := slices.DeleteFunc(abandonedClaims(before, after), func(key state.Key) bool {
		return slices.Contains(deletes, key.String())
	})
	if len(gone) == 0 {
		return nil
	}
	fresh := newClaims(before, after)
	for _, isLike := range likeness {
		for _, old := range gone {
			matches := filter(fresh, func(key state.Key) bool {
				return isLike(old, key) && lacksDataOf(before, after, key, old) && takesPlaceOf(before, after, key, old)
			})
			isRival := func(key state.Key) bool { return key != old && isLike(key, matches[0]) }
			if len(matches) != 1 || slices.ContainsFunc(gone, isRival) {
				continue
			}
			from := cmp.Or(composeName(before, old), old.String())
			to := cmp.Or(composeName(after, matches[0]), matches[0].String())
			lines = append(lines, trailer.For(tables.Cluster(before)).Line(plan.RenameVolume, from+" "+to))
			gone = filter(gone, func(key state.Key) bool { return key != old })
			fresh = filter(fresh, func(key state.Key) bool { return key != matches[0] })
		}
	}
	slices.Sort(lines)
	return lines
}

func filter(all []state.Key, keep func(state.Key) bool) []state.Key {
	return slices.DeleteFunc(slices.Clone(all), func(key state.Key) bool { return !keep(key) })
}

// abandonedClaims returns the claims that the repository stops using, and whose volumes no other claim gets.
func abandonedClaims(before, after state.Reader) (keys []state.Key) {
	for claim := range state.List[*corev1.PersistentVolumeClaim](before, "") {
		key := state.KeyOf(claim)
		if claim.Spec.VolumeName == "" || !volumes.IsExpected(before, key) || volumes.IsExpected(after, key) {
			continue
		}
		if holder := volumes.BoundClaim(after, claim.Spec.VolumeName); holder == nil || holder.UID == claim.UID {
			keys = append(keys, key)
		}
	}
	return keys
}

// newClaims returns the claims that a commit adds, and that wait for no volume.
func newClaims(before, after state.Reader) (keys []state.Key) {
	for claim := range state.List[*corev1.PersistentVolumeClaim](after, "") {
		_, existed := state.Get[*corev1.PersistentVolumeClaim](before, state.KeyOf(claim))
		if !existed && volumes.BlockedVolume(after, claim) == nil &&
			!provision.IsEphemeral(claim) {
			keys = append(keys, state.KeyOf(claim))
		}
	}
	return keys
}

// lacksDataOf reports whether a new claim gets an empty volume, or one of its own that is younger than that of the old
// claim. A rename that was reverted leaves such a volume. An older one means that this commit is the revert.
func lacksDataOf(before, after state.Reader, fresh, old state.Key) bool {
	claim, _ := state.Get[*corev1.PersistentVolumeClaim](after, fresh)
	own, hasOwn := state.Get[*corev1.PersistentVolume](before, state.Key{Name: claim.Spec.VolumeName})
	if !hasOwn {
		return true
	}
	abandoned := volumes.LastVolume(before, old)
	isLeftover := own.Status.Phase == corev1.VolumeReleased && own == volumes.LastVolume(before, fresh)
	return isLeftover && abandoned != nil && abandoned.CreationTimestamp.Before(&own.CreationTimestamp)
}

// isSibling reports whether two claims have the same namespace, and the same ordinal or none.
func isSibling(a, b state.Key) bool {
	_, ordinalA, okA := object.SplitOrdinal(a.Name)
	_, ordinalB, okB := object.SplitOrdinal(b.Name)
	return a.Namespace == b.Namespace && okA == okB && (!okA || ordinalA == ordinalB)
}

// firstWord returns a name up to its first hyphen. A StatefulSet's claims begin with the name of their template.
func firstWord(name string) string {
	word, _, _ := strings.Cut(name, "-")
	return word
}
