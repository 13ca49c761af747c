package check

import (
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
)

// remarkNotes returns the remarks of all declarations.
func remarkNotes(c *manifest.Compilation) (notes []object.Problem) {
	var found manifest.NoteGroups
	for _, d := range c.Everything() {
		for _, r := range d.Remarks {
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
