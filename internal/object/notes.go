package object

import (
	"fmt"
)

// maxNotes keeps a Revision below the size limit of an object.
const maxNotes = 100

// notesAnnotation of a Revision holds its notes as JSON. It is an annotation, not a field, so that servers of every
// version preserve it.
const notesAnnotation = "mainstay.dev/notes"

// violationsAnnotation of a Revision holds its violations in the same way.
const violationsAnnotation = "mainstay.dev/violations"

// SetNotes records remarks about a commit that do not cause it to be rejected, such as a file that is ignored.
func (r *Revision) SetNotes(notes []Problem) { r.setProblems(notesAnnotation, notes) }

// Notes returns what SetNotes has recorded. It returns nil if another version wrote the notes in an unknown format.
func (r *Revision) Notes() []Problem { return r.problems(notesAnnotation) }

// SetViolations records how a commit violates policies that did not apply yet when it was activated.
func (r *Revision) SetViolations(violations []Problem) {
	r.setProblems(violationsAnnotation, violations)
}

// Violations returns what SetViolations has recorded.
func (r *Revision) Violations() []Problem { return r.problems(violationsAnnotation) }

func (r *Revision) setProblems(annotation string, notes []Problem) {
	delete(r.Annotations, annotation)
	if len(notes) == 0 {
		return
	}
	if more := len(notes) - maxNotes; more > 0 {
		message := fmt.Sprintf("%d more omitted: run mainstay lint to see all notes", more)
		omitted := Problem{Path: notes[maxNotes].Path, Code: CodeTruncated, Message: message}
		notes = append(notes[:maxNotes:maxNotes], omitted)
	}
	EncodeAnnotation(r, annotation, notes)
}

func (r *Revision) problems(annotation string) []Problem {
	notes, _ := DecodeAnnotation[[]Problem](r, annotation)
	return notes
}
