package manifest

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// Report holds what is wrong with a tree. Problems reject it; notes warn about things that will not work as the
// manifests suggest.
type Report struct {
	Problems, Notes []object.Problem
}

// Reject adds problems.
func (r *Report) Reject(problems ...object.Problem) { r.Problems = append(r.Problems, problems...) }

// RejectUndeclared adds the problem of a reference to an object that is not declared.
func (r *Report) RejectUndeclared(id decode.Identity, p object.Problem) { r.Reject(Undeclared(id, p)) }

// Note adds notes.
func (r *Report) Note(notes ...object.Problem) { r.Notes = append(r.Notes, notes...) }

// Undeclared returns p with the missing object as its subject.
func Undeclared(id decode.Identity, p object.Problem) object.Problem {
	p.Subject = id.Kind + " " + id.String()
	return p
}

// MissingSecret returns the problem of a field that names an undeclared Secret. flags are for CreateCommand.
func MissingSecret(d decode.Located, field string, id decode.Identity, flags string) object.Problem {
	const text = "Secret %s is not declared in the repository: create it with %s"
	return Undeclared(id, d.FieldProblem(object.CodeUndeclaredReference, field, text, id, CreateCommand(id, flags)))
}

// AddonReport collects the problems with the objects of a foreign tool. Equal problems count once.
type AddonReport struct {
	// Lenient is set if the tree declares the tool's CustomResourceDefinitions. Problems are then only notes.
	Lenient bool
	Count   int // how often Add has been called
	Notes   NoteGroups

	problems []object.Problem
	reported map[object.Problem]bool
}

// Add adds a problem.
func (r *AddonReport) Add(p object.Problem) {
	r.Count++
	switch {
	case r.reported[p]:
	case r.Lenient:
		r.Notes.Add(p.Message, func() object.Problem { return p })
	default:
		r.problems = append(r.problems, p)
	}
	if r.reported == nil {
		r.reported = map[object.Problem]bool{}
	}
	r.reported[p] = true
}

// CopyTo adds the problems and notes to a tree's report.
func (r *AddonReport) CopyTo(report *Report) {
	report.Reject(r.problems...)
	report.Note(r.Notes.Notes()...)
}

// MaxNoteGroups limits the number of distinct causes in a NoteGroups. Finding a note's position may parse its file
// again.
const MaxNoteGroups = 50

// NoteGroups collects notes and keeps one per cause, at its first occurrence. The zero value is ready to use.
type NoteGroups struct {
	first   []object.Problem
	repeats []int          // further occurrences of the cause of first[i]
	index   map[string]int // maps a cause to its index in first
	omitted int            // occurrences of causes beyond MaxNoteGroups
}

// Add records one occurrence of a cause. It calls note only for the first occurrence.
func (c *NoteGroups) Add(cause string, note func() object.Problem) {
	if i, known := c.index[cause]; known {
		c.repeats[i]++
		return
	}
	if len(c.first) == MaxNoteGroups {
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

// AddField records a field of a declaration. Fields with the same message have the same cause.
func (c *NoteGroups) AddField(code object.ProblemCode, d decode.Located, field, message string) {
	c.Add(message, func() object.Problem { return d.FieldProblem(code, field, "%s", message) })
}

// Notes returns a note for each cause, with the number of further occurrences.
func (c *NoteGroups) Notes() (notes []object.Problem) {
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

// SortProblems sorts problems by position and removes duplicates.
func SortProblems(list []object.Problem) []object.Problem {
	slices.SortStableFunc(list, func(a, b object.Problem) int {
		return cmp.Or(
			cmp.Compare(a.Path, b.Path),
			cmp.Compare(a.Line, b.Line),
			cmp.Compare(a.Column, b.Column),
			cmp.Compare(a.Object, b.Object),
			cmp.Compare(a.Field, b.Field),
			cmp.Compare(a.Message, b.Message),
		)
	})
	return slices.Compact(list)
}
