package intent

import (
	"errors"
	"slices"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/storage/memory"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestP13TrailerWithoutBranchIsAmbiguousInDoubt(t *testing.T) {
	const line = "Delete-Volume: shop/data"
	commit := Commit{Message: line + " (cluster shop)", Objects: memory.NewStorage()}
	held := &object.Revision{Spec: object.RevisionSpec{Commit: commit.Hash.String()}}
	held.Status.Confirm = line + " (cluster shop@main)"
	for name, tc := range map[string]struct {
		revisions []*object.Revision
		err       error
		want      []string
	}{
		"no other branch":           {},
		"the host does not respond": {err: errors.New("timeout"), want: []string{line}},
		"an earlier leader held it": {revisions: []*object.Revision{held}, want: []string{line}},
	} {
		commit.Branches = func() (map[string]plumbing.Hash, error) { return nil, tc.err }
		got := Read(commit, Target{Cluster: ScopeOf("shop", "main", ""), Revisions: tc.revisions})
		if !slices.Equal(got.Ambiguous, tc.want) {
			t.Errorf("%s: ambiguous = %q, want %q", name, got.Ambiguous, tc.want)
		}
	}
}
