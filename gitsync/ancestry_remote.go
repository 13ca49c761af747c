package gitsync

import (
	"context"
	"fmt"
	"io"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/packfile"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/storage/memory"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/mainstay-cluster/mainstay/internal/gitclient"
)

// maxHistoryBytes is enough for 100 000 commits without their trees.
const maxHistoryBytes = 32 << 20

// compareHistory implements repository. The cache has no history, so this method asks the host for the commits that are
// reachable from c but not from old. If the host omits the parent of any such commit, that parent is a common ancestor.
func (s *remoteRepository) compareHistory(ctx context.Context, c commit, old plumbing.Hash) (ancestry, error) {
	added, err := s.commitsAfter(ctx, old, c.hash)
	parents := sets.New[plumbing.Hash]()
	for _, commit := range added {
		parents.Insert(commit.ParentHashes...)
	}
	for _, commit := range added {
		parents.Delete(commit.Hash)
	}
	isReset := len(added) == 0 // the branch is at an ancestor of old
	return ancestry{related: isReset || len(parents) > 0, skipped: firstParents(added, c.hash)}, err
}

// commitsAfter fetches the commits that are reachable from tips, but not from old.
func (s *remoteRepository) commitsAfter(
	ctx context.Context, old plumbing.Hash, tips ...plumbing.Hash,
) (all []*object.Commit, _ error) {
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
	for _, encoded := range commits.Commits {
		decoded, err := object.DecodeCommit(commits, encoded)
		if err != nil {
			return nil, fmt.Errorf("read the history: %w", err)
		}
		all = append(all, decoded)
	}
	return all, nil
}
