package gitsync

import (
	"context"
	"fmt"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/mainstay-cluster/mainstay/gitsync/origin"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/state"
)

// ownRepository is the repository that the cluster keeps in its store.
type ownRepository struct{ origin *origin.Origin }

// Close implements io.Closer.
func (s *ownRepository) Close() error { return nil }

func (s *ownRepository) head(_ context.Context, branch string) (head, error) {
	repo, err := s.origin.Open()
	if err != nil {
		return head{}, err
	}
	tip, err := resolveBranch(branch, repo.Head, repo.References)
	wanted := repo.Head
	if branch != "" {
		wanted = branchRef(branch)
	}
	saved := origin.RestoredName(wanted)
	if _, restored := repo.References[saved]; err != nil && restored {
		return head{}, fmt.Errorf("restored from a snapshot, which may be older than the running workloads: "+
			"push the newest %s from any clone, or fetch %s and push that", wanted.Short(), saved)
	}
	return tip, err
}

func (s *ownRepository) objects(context.Context, head, cacheMode) (storer.EncodedObjectStorer, error) {
	return s.origin.Open()
}

// compareHistory implements repository. old may have been garbage-collected after a force push. The pushed commit was
// compared with old before the branch moved, so the branch's head can stand in for old.
func (s *ownRepository) compareHistory(ctx context.Context, c commit, old plumbing.Hash) (ancestry, error) {
	repo, err := s.origin.Open()
	if err != nil {
		return ancestry{}, err
	}
	if tip, ok := repo.References[branchRef(c.branch)]; ok && c.objects.HasEncodedObject(old) != nil {
		old = tip
	}
	if old == c.hash {
		return ancestry{related: true}, nil
	}
	return localAncestry(ctx, c, old)
}

// watch implements repository.
func (s *ownRepository) watch(ctx context.Context, wake chan<- struct{}) error {
	return state.Watch[*object.GitReference](ctx, s.origin.Store, func() error {
		wakeup.Send(wake)
		return nil
	})
}

func (s *ownRepository) listRefs(context.Context) (map[plumbing.ReferenceName]plumbing.Hash, error) {
	repo, err := s.origin.Open()
	if err != nil {
		return nil, err
	}
	return repo.References, nil
}
