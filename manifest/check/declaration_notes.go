package check

import (
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
)

// declarationNotes returns the notes of all declarations.
func declarationNotes(c *manifest.Compilation) (notes []object.Problem) {
	var found manifest.NoteGroups
	for _, d := range c.Everything() {
		for _, r := range d.Notes {
			if r.IsNotPublic {
				notes = append(notes, d.ProblemAt(object.CodeNotPublic, r.Pos, r.Field, "%s", r.Message))
				continue
			}
			found.Add(r.Message, func() object.Problem {
				return d.ProblemAt(object.CodeSuspiciousValue, r.Pos, r.Field, "%s", r.Message)
			})
		}
	}
	return append(notes, found.Notes()...)
}
