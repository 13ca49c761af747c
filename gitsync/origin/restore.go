package origin

import (
	"strings"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// RestoredName returns the name to which SetAside renames a branch.
func RestoredName(branch plumbing.ReferenceName) plumbing.ReferenceName {
	return plumbing.ReferenceName("refs/restored/" + strings.TrimPrefix(branch.String(), "refs/heads/"))
}

// SetAside renames the default branch to its RestoredName. A restored snapshot may be older than the running workloads,
// and people have newer clones. Without the branch, nothing is rolled back before somebody pushes.
func SetAside(tx *state.Txn) {
	head, ok := state.Get[*object.GitReference](tx, state.Key{Name: plumbing.HEAD.String()})
	if !ok {
		return
	}
	branch, ok := state.Get[*object.GitReference](tx, state.Key{Name: head.Spec.Target})
	if !ok {
		return
	}
	put(tx, RestoredName(plumbing.ReferenceName(branch.Name)), branch.Spec)
	tx.Delete(branch)
}
