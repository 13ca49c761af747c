package source

import (
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// BugMessage is the format of the problem for a recovered panic. It shows only the type of the panic's value, because
// the value may contain a secret.
const BugMessage = "cannot be checked because of a bug in Mainstay, please report it with this file: %T"

// TreeTooLarge is the format of the problem for the file that pushes a tree over limits.TreeBytes.
const TreeTooLarge = "with this file, the manifests total more than %d bytes"

// NewProblem returns a problem at a position in a file.
func NewProblem(code object.ProblemCode, path string, pos yamltree.Position, message string) object.Problem {
	return Place{Path: path, Position: pos}.Problem(code, "%s", message)
}
