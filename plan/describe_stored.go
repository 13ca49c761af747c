package plan

import (
	"strings"
	"unicode/utf8"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
	"github.com/mainstay-cluster/mainstay/state"
)

// The limits of a stored description.
const (
	maxFields     = 50       // changed fields per object
	maxDiffBytes  = 16 << 10 // line diffs per object; further fields get no diff
	maxValueBytes = 240      // enough for an image with its digest
	valueContext  = 40       // bytes before the first difference of two truncated values
)

// Storable is a change that Describe lists. Describing it costs time, so that is left to the caller.
type Storable struct {
	Kind      object.Kind
	Namespace string
	// Describe returns the change, redacted and truncated, and the number of fields that did not fit.
	Describe func() (change *ObjectChange, more int)
}

// Storables lists the changes for a commit's record. live must still hold the Secrets from before the plan.
func (p *Plan) Storables(live state.Reader) (all []Storable) {
	secrets, projects := newRedactor(p, live), p.projects()
	for i := range p.Changes {
		if c := &p.Changes[i]; c.isDescribed() {
			kind, key := c.displayKindAndKey()
			describe := func() (*ObjectChange, int) { return describeStored(c, secrets, projects) }
			all = append(all, Storable{Kind: kind, Namespace: key.Namespace, Describe: describe})
		}
	}
	return all
}

func describeStored(c *Change, secrets *redactor, projects Projects) (_ *ObjectChange, more int) {
	change := describeChange(c, projects)
	more = max(0, len(change.Fields)-maxFields)
	change.Fields = change.recorded(change.Fields, secrets)
	if change.Compose != nil {
		change.Compose.Fields = change.recorded(change.Compose.Fields, secrets)
	}
	for i, p := range change.Privileges {
		change.Privileges[i].Message = secrets.redact(change.Namespace, p.Message)
	}
	return &change, more
}

// recorded returns the first of an object's fields, redacted and truncated.
func (c *ObjectChange) recorded(fields []fielddiff.Change, secrets *redactor) []fielddiff.Change {
	fields = fields[:min(len(fields), maxFields)]
	budget := maxDiffBytes
	for i, f := range fields {
		before, after := secrets.redact(c.Namespace, f.Old), secrets.redact(c.Namespace, f.New)
		from := max(0, commonPrefix(before, after)-valueContext)
		fields[i] = fielddiff.Change{Path: excerpt(f.Path, 0), Old: excerpt(before, from), New: excerpt(after, from)}
		if budget > 0 {
			fields[i].Diff = c.DiffOf(fielddiff.Change{Old: before, New: after})
			budget -= len(marshal(fields[i].Diff))
		}
	}
	return fields
}

func commonPrefix(a, b string) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

// excerpt returns a short text unchanged. For a long text, it returns the part that starts at byte offset from, with
// "…" where it was truncated.
func excerpt(text string, from int) string {
	if len(text) <= maxValueBytes {
		return text
	}
	for from > 0 && !utf8.RuneStart(text[from]) {
		from--
	}
	to := min(len(text), from+maxValueBytes)
	part := strings.ToValidUTF8(text[from:to], "")
	if from > 0 {
		part = "…" + part
	}
	if to < len(text) {
		part += "…"
	}
	return part
}
