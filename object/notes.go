package object

import (
	"encoding/json"
	"fmt"
)

// maxNotes keeps a Revision below the size limit of an object.
const maxNotes = 100

// notesAnnotation of a Revision holds its notes as JSON. It is an annotation, not a field, so that servers of every
// version preserve it.
const notesAnnotation = "mainstay.dev/notes"

// SetNotes records remarks on a commit that are no reason to reject it, such as a file that is ignored.
func (r *Revision) SetNotes(notes []Problem) {
	delete(r.Annotations, notesAnnotation)
	if len(notes) == 0 {
		return
	}
	if more := len(notes) - maxNotes; more > 0 {
		message := fmt.Sprintf("%d more left out: mainstay lint shows all notes", more)
		notes = append(notes[:maxNotes:maxNotes], Problem{Path: notes[maxNotes].Path, Message: message})
	}
	text, err := json.Marshal(notes)
	if err != nil {
		panic(err) // impossible: a Problem holds only numbers and text
	}
	if r.Annotations == nil {
		r.Annotations = map[string]string{}
	}
	r.Annotations[notesAnnotation] = string(text)
}

// Notes returns what SetNotes has recorded. It returns none if another version wrote them in a format unknown here.
func (r *Revision) Notes() []Problem {
	var notes []Problem
	if json.Unmarshal([]byte(r.Annotations[notesAnnotation]), &notes) != nil {
		return nil
	}
	return notes
}
