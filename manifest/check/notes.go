package check

import (
	"fmt"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// maxNoteGroups limits the number of distinct causes in a noteGroups. Finding a note's position may parse its file
// again.
const maxNoteGroups = 50

// noteGroups collects notes and keeps one per cause, at its first occurrence. The zero value is ready to use.
type noteGroups struct {
	first   []object.Problem
	repeats []int          // further occurrences of the cause of first[i]
	index   map[string]int // maps a cause to its index in first
	omitted int            // occurrences of causes beyond maxNoteGroups
}

// add records one occurrence of a cause. It calls note only for the first occurrence.
func (c *noteGroups) add(cause string, note func() object.Problem) {
	if i, known := c.index[cause]; known {
		c.repeats[i]++
		return
	}
	if len(c.first) == maxNoteGroups {
		c.omitted++
		return
	}
	if c.index == nil {
		c.index = map[string]int{}
	}
	c.index[cause] = len(c.first)
	c.first = append(c.first, note())
	c.repeats = append(c.repeats, 0)
}

// addField records a field of a declaration. Fields with the same message have the same cause.
func (c *noteGroups) addField(code object.ProblemCode, d decode.Located, field, message string) {
	c.add(message, func() object.Problem { return d.FieldProblem(code, field, "%s", message) })
}

// notes returns a note for each cause, with the number of further occurrences.
func (c *noteGroups) notes() (notes []object.Problem) {
	for i, note := range c.first {
		if c.repeats[i] > 0 {
			note.Message += fmt.Sprintf(" (and %d more)", c.repeats[i])
		}
		notes = append(notes, note)
	}
	if c.omitted > 0 {
		message := fmt.Sprintf("%d more notes of this kind are not shown", c.omitted)
		notes = append(notes,
			object.Problem{Code: object.CodeTruncated, Path: notes[len(notes)-1].Path, Message: message})
	}
	return notes
}

// remarkNotes returns the remarks of all declarations.
func remarkNotes(all []decode.Located) []object.Problem {
	var found noteGroups
	for _, d := range all {
		for _, r := range d.Remarks {
			found.add(r.Message, func() object.Problem {
				return d.ProblemAt(object.CodeSuspiciousValue, r.Pos, r.Field, "%s", r.Message)
			})
		}
	}
	return found.notes()
}

// findingNotes returns the notes of all rendered units. It omits a note if any unit found the same location to be
// correct, because a shared component may have a patch that only some overlays need.
func findingNotes(built []Rendered) []object.Problem {
	locationOf := func(f source.Finding) object.Problem {
		f.Note.Message = ""
		return f.Note
	}
	handled := map[object.Problem]bool{}
	for _, m := range built {
		for _, f := range m.Findings {
			handled[locationOf(f)] = handled[locationOf(f)] || f.Note.Message == ""
		}
	}
	var found noteGroups
	for _, m := range built {
		for _, f := range m.Findings {
			if !handled[locationOf(f)] {
				handled[locationOf(f)] = true
				found.add(f.Cause, func() object.Problem { return f.Note })
			}
		}
	}
	return found.notes()
}
