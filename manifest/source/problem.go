package source

import (
	"path"
	"strings"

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

// DisplayPath returns the path that problems show for a file of the repository. subdir is the path of the loaded tree
// in the repository, and prefix is the tree's Prefix.
func DisplayPath(prefix, subdir, name string) string {
	if subdir == "" {
		return path.Join(prefix, name)
	}
	if rest, ok := strings.CutPrefix(name, subdir+"/"); ok {
		return path.Join(prefix, rest)
	}
	up := strings.Repeat("../", 1+strings.Count(subdir, "/"))
	return path.Join(prefix, up, name)
}
