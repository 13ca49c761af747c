package upgrade

import (
	"bytes"
	"cmp"
	"compress/zlib"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/record"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// A Revision holds its Record in annotations, so that it can be written while older servers run.
var (
	CheckedRecord = &record.Annotation[checkedBy]{Key: "mainstay.dev/checked-by", Format: record.Format[checkedBy]{
		Syntax: "LEVEL VERSION",
		Print:  func(c checkedBy) string { return fmt.Sprint(c.Level, " ", c.Version) },
		Parse:  parseCheckedBy,
	}}
	DeferralsRecord = &record.Annotation[[]Deferral]{Key: "mainstay.dev/deferred", Format: record.Format[[]Deferral]{
		Syntax: "JSON in zlib in base64", // about 30 bytes an entry
		Print:  compress,
		Parse:  decompress,
	}}
)

const incompleteAnnotation = "mainstay.dev/check-incomplete"

type checkedBy struct {
	Level   int    `json:"level"`
	Version string `json:"version"`
}

// Record says which version has last checked a commit, and what it has deferred.
type Record struct {
	Level     int    // the highest storage format level of that version
	Version   string // "" if the version is unknown
	Deferrals []Deferral
	// Incomplete means that a newer version could not defer all its changes. The next commit must accept them.
	Incomplete bool
	// Err says why the deferrals are unknown. The Record is then Incomplete, and must not replace the stored one.
	Err error
}

// Current returns the Record of the revision that the declared objects come from.
func Current(view state.Reader) Record {
	rev, ok := state.Get[*object.Revision](view, state.Key{Name: tables.LastGoodRevision(view)})
	if !ok {
		return Record{Level: object.Level}
	}
	r := Of(rev)
	r.Level = cmp.Or(r.Level, tables.Level(view)) // see RecordLevel
	return r
}

// Of returns the Record of a Revision, which may be nil. Its Level is 0 if no version has written one.
func Of(rev *object.Revision) Record {
	if rev == nil {
		return Record{}
	}
	checked := CheckedRecord.OrZero(rev) // without it, the commit is checked again
	deferrals, err := DeferralsRecord.Get(rev)
	return Record{
		Level:      checked.Level,
		Version:    checked.Version,
		Deferrals:  deferrals,
		Incomplete: err != nil || rev.Annotations[incompleteAnnotation] != "",
		Err:        err,
	}
}

// RecordLevel marks the revisions of versions that write no Record. Call it before the cluster's level is raised.
func RecordLevel(tx *state.Txn) {
	for _, rev := range slices.Collect(state.List[*object.Revision](tx, "")) {
		if !CheckedRecord.Has(rev) && !rev.IsRejectedOrHeld() {
			marked := rev.DeepCopy()
			Record{Level: tables.Level(tx)}.StoreIn(marked)
			tx.Update(marked)
		}
	}
}

// StoreIn stores the Record in a Revision.
func (r Record) StoreIn(rev *object.Revision) {
	CheckedRecord.Set(rev, checkedBy{r.Level, r.Version})
	DeferralsRecord.Delete(rev)
	delete(rev.Annotations, incompleteAnnotation)
	if r.Incomplete {
		rev.Annotations[incompleteAnnotation] = "true"
	}
	if len(r.Deferrals) > 0 {
		DeferralsRecord.Set(rev, r.Deferrals)
	}
}

func parseCheckedBy(text string) (checkedBy, error) {
	number, version, _ := strings.Cut(text, " ")
	level, err := strconv.Atoi(number)
	return checkedBy{level, version}, err
}

func compress(deferrals []Deferral) string {
	var compressed bytes.Buffer
	text := zlib.NewWriter(&compressed)
	_ = json.NewEncoder(text).Encode(deferrals) // it writes only text and numbers, to memory
	_ = text.Close()
	return base64.StdEncoding.EncodeToString(compressed.Bytes())
}

func decompress(encoded string) (deferrals []Deferral, err error) {
	text, err := zlib.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(encoded)))
	if err == nil {
		err = json.NewDecoder(text).Decode(&deferrals)
	}
	for _, d := range deferrals {
		for i := range d.Changes {
			d.Changes[i].recoverCloses()
		}
	}
	return deferrals, err
}

// DropDeferrals removes the deferrals from all revisions except those named in keep.
func DropDeferrals(tx *state.Txn, keep ...string) {
	for _, rev := range slices.Collect(state.List[*object.Revision](tx, "")) {
		if DeferralsRecord.Has(rev) && !slices.Contains(keep, rev.Name) {
			changed := rev.DeepCopy()
			DeferralsRecord.Delete(changed)
			tx.Update(changed)
		}
	}
}

// Deferred returns a function that reports whether a rule does not apply to an object yet. It is right from the moment
// at which a new version starts, before that has loaded the active commit.
func Deferred(r state.Reader, rule Rule) func(object.Object) bool {
	current := Current(r)
	if current.Err != nil || current.Level < rules[rule].since {
		return rules[rule].affects
	}
	isDeferred := map[string]bool{}
	for _, d := range current.Deferrals {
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
