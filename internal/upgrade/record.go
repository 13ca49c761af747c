package upgrade

import (
	"bytes"
	"compress/zlib"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// A Revision holds its Record in annotations, so that it can be written while older servers run.
const (
	checkedAnnotation    = "mainstay.dev/checked-by" // the level, a space, and the version
	deferredAnnotation   = "mainstay.dev/deferred"   // JSON, compressed to about 30 bytes an entry
	incompleteAnnotation = "mainstay.dev/check-incomplete"
)

// Record says which version has last checked a commit, and what it has deferred.
type Record struct {
	Level     int    // the highest storage format level of that version
	Version   string // "" if the version is unknown
	Deferrals []Deferral
	// Incomplete means that a newer version could not defer all its changes. The next commit must accept them.
	Incomplete bool
}

// Current returns the Record of the revision that the declared objects come from.
func Current(r state.Reader) Record {
	rev, ok := state.Get[*object.Revision](r, state.Key{Name: tables.LastGoodRevision(r)})
	if !ok {
		return Record{Level: object.Level}
	}
	text, version, _ := strings.Cut(rev.Annotations[checkedAnnotation], " ")
	level, err := strconv.Atoi(text)
	if err != nil {
		level = tables.Level(r) // see RecordLevel
	}
	return Record{Level: level, Version: version, Deferrals: DeferralsOf(rev), Incomplete: IsIncomplete(rev)}
}

// IsIncomplete returns Record.Incomplete of a Revision.
func IsIncomplete(rev *object.Revision) bool { return rev.Annotations[incompleteAnnotation] != "" }

// RecordLevel marks the revisions of versions that write no Record. Call it before the cluster's level is raised.
func RecordLevel(tx *state.Txn) {
	for _, rev := range slices.Collect(state.List[*object.Revision](tx, "")) {
		if rev.Annotations[checkedAnnotation] == "" && !rev.IsRejectedOrHeld() {
			marked := rev.DeepCopy()
			Record{Level: tables.Level(tx)}.StoreIn(marked)
			tx.Update(marked)
		}
	}
}

// DeferralsOf returns the deferrals of a Revision, which may be nil.
func DeferralsOf(rev *object.Revision) (deferrals []Deferral) {
	if rev == nil || rev.Annotations[deferredAnnotation] == "" {
		return nil
	}
	compressed := base64.NewDecoder(base64.StdEncoding, strings.NewReader(rev.Annotations[deferredAnnotation]))
	text, err := zlib.NewReader(compressed)
	if err != nil || json.NewDecoder(text).Decode(&deferrals) != nil {
		return nil
	}
	return deferrals
}

// StoreIn stores the Record in a Revision.
func (r Record) StoreIn(rev *object.Revision) {
	metav1.SetMetaDataAnnotation(&rev.ObjectMeta, checkedAnnotation, fmt.Sprint(r.Level, " ", r.Version))
	delete(rev.Annotations, deferredAnnotation)
	delete(rev.Annotations, incompleteAnnotation)
	if r.Incomplete {
		rev.Annotations[incompleteAnnotation] = "true"
	}
	if len(r.Deferrals) == 0 {
		return
	}
	var compressed bytes.Buffer
	text := zlib.NewWriter(&compressed)
	_ = json.NewEncoder(text).Encode(r.Deferrals) // it writes only text and numbers, to memory
	_ = text.Close()
	rev.Annotations[deferredAnnotation] = base64.StdEncoding.EncodeToString(compressed.Bytes())
}

// DropDeferrals removes the deferrals from all revisions except those named in keep.
func DropDeferrals(tx *state.Txn, keep ...string) {
	for _, rev := range slices.Collect(state.List[*object.Revision](tx, "")) {
		if rev.Annotations[deferredAnnotation] != "" && !slices.Contains(keep, rev.Name) {
			changed := rev.DeepCopy()
			delete(changed.Annotations, deferredAnnotation)
			tx.Update(changed)
		}
	}
}

// Deferred returns a function that reports whether a rule does not apply to an object yet. It is right from the moment
// at which a new version starts, before that has loaded the active commit.
func Deferred(r state.Reader, rule Rule) func(object.Object) bool {
	record := Current(r)
	if record.Level < rules[rule].since {
		return rules[rule].affects
	}
	isDeferred := map[string]bool{}
	for _, d := range record.Deferrals {
		isDeferred[d.Object] = slices.Contains(d.Rules, rule)
	}
	return func(obj object.Object) bool { return isDeferred[Title(obj)] }
}

// Title returns the name of an object in a Deferral or a Change.
func Title(obj object.Object) string {
	if stored, ok := obj.(*object.CustomObject); ok {
		obj = stored.Unwrap()
	}
	return object.KindOf(obj).Kind + " " + state.KeyOf(obj).String()
}
