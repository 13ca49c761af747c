package check

import (
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
)

// remarkNotes returns the remarks of all declarations.
func remarkNotes(c *manifest.Compilation) []object.Problem {
	var found manifest.NoteGroups
	for _, d := range c.Everything() {
		for _, r := range d.Remarks {
			found.Add(r.Message, func() object.Problem {
				return d.ProblemAt(object.CodeSuspiciousValue, r.Pos, r.Field, "%s", r.Message)
			})
		}
	}
	return found.Notes()
}
