package object

import (
	"fmt"

	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

// maxNotes keeps a Revision below the size limit of an object.
const maxNotes = 100

// These records of a Revision hold its notes and its violations.
var (
	NotesRecord      = &record.Annotation[[]Problem]{Key: "mainstay.dev/notes"}
	ViolationsRecord = &record.Annotation[[]Problem]{Key: "mainstay.dev/violations"}
)

// SetNotes records remarks about a commit that do not cause it to be rejected, such as a file that is ignored.
func (r *Revision) SetNotes(notes []Problem) { r.setProblems(NotesRecord, notes) }

// Notes returns what SetNotes has recorded.
func (r *Revision) Notes() []Problem { return NotesRecord.OrZero(r) }

// SetViolations records how a commit violates policies that did not apply yet when it was activated.
func (r *Revision) SetViolations(violations []Problem) {
	r.setProblems(ViolationsRecord, violations)
}

// Violations returns what SetViolations has recorded.
func (r *Revision) Violations() []Problem { return ViolationsRecord.OrZero(r) }

func (r *Revision) setProblems(list *record.Annotation[[]Problem], notes []Problem) {
	list.Delete(r)
	if len(notes) == 0 {
		return
	}
	if more := len(notes) - maxNotes; more > 0 {
		message := fmt.Sprintf("%d more omitted: run mainstay lint to see all notes", more)
		omitted := Problem{Path: notes[maxNotes].Path, Code: CodeTruncated, Message: message}
		notes = append(notes[:maxNotes:maxNotes], omitted)
	}
	list.Set(r, notes)
}
