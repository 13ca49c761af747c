package gitsync

import (
	"context"
	"fmt"
	"io"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/packfile"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/storage/memory"

	"github.com/mainstay-cluster/mainstay/gitsync/intent"
	"github.com/mainstay-cluster/mainstay/internal/gitclient"
)

// maxHistoryBytes is enough for 100 000 commits without their trees.
const maxHistoryBytes = 32 << 20

// compareHistory implements repository. The cache has no history, so this method asks the host for the commits that are
// reachable from c but not from old. If the host omits the parent of any such commit, that parent is a common ancestor.
func (s *remoteRepository) compareHistory(ctx context.Context, c commit, old plumbing.Hash) (ancestry, error) {
	commits, err := s.commitsAfter(ctx, old, c.hash)
	if err != nil {
		return ancestry{}, err
	}
	if len(commits.Commits) == 0 {
		return ancestry{related: true}, nil // the branch was reset to an ancestor of old
	}
	for _, encoded := range commits.Commits {
		decoded, err := object.DecodeCommit(commits, encoded)
		if err != nil {
			return ancestry{}, fmt.Errorf("read the history: %w", err)
		}
		for _, parent := range decoded.ParentHashes {
			if commits.HasEncodedObject(parent) != nil {
				return ancestry{related: true, skipped: firstParents(commits, c.hash, nil)}, nil
			}
		}
	}
	return ancestry{}, nil
}

// history returns the History on the host.
func (s *remoteRepository) history(ctx context.Context) intent.History {
	return func(old plumbing.Hash, tips ...plumbing.Hash) (all []*object.Commit, _ error) {
		commits, err := s.commitsAfter(ctx, old, tips...)
		if err != nil {
			return nil, err
		}
		for _, encoded := range commits.Commits {
			decoded, err := object.DecodeCommit(commits, encoded)
			if err != nil {
				return nil, fmt.Errorf("read the history: %w", err)
			}
			all = append(all, decoded)
		}
		return all, nil
	}
}

// commitsAfter fetches the commits that are reachable from tips, but not from old.
func (s *remoteRepository) commitsAfter(
	ctx context.Context, old plumbing.Hash, tips ...plumbing.Hash,
) (*memory.Storage, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, listRefsTimeout, fmt.Errorf("no response within %s", listRefsTimeout))
	defer cancel()
	commits := memory.NewStorage()
	request := gitclient.Request{Wants: tips, Haves: []plumbing.Hash{old}, CommitsOnly: true}
	err := s.download(ctx, request, func(pack io.Reader, _ []plumbing.Hash) error {
		return packfile.UpdateObjectStorage(commits, io.LimitReader(pack, maxHistoryBytes))
	})
	if err != nil {
		return nil, s.wrapError(ctx, "read the history", err)
	}
	return commits, nil
}
