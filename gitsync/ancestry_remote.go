package gitsync

import (
	"context"
	"fmt"
	"io"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/packfile"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/capability"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/sideband"
	"github.com/go-git/go-git/v5/plumbing/transport"
	"github.com/go-git/go-git/v5/plumbing/transport/client"
	"github.com/go-git/go-git/v5/storage/memory"

	"github.com/mainstay-cluster/mainstay/gitsync/intent"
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
	conn, err := s.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.close()
	commits := memory.NewStorage()
	if err := fetchCommits(ctx, conn, tips, old, commits); err != nil {
		return nil, s.wrapError(ctx, "read the history", err)
	}
	return commits, nil
}

// fetchCommits stores the commits that are reachable from wants but not from have. A host that does not support filters
// also sends their trees and files.
func fetchCommits(
	ctx context.Context, conn connection, wants []plumbing.Hash, have plumbing.Hash, into *memory.Storage,
) error {
	endpoint, err := transport.NewEndpoint(conn.url)
	if err != nil {
		return err
	}
	gitClient, err := client.NewClient(endpoint)
	if err != nil {
		return err
	}
	session, err := gitClient.NewUploadPackSession(endpoint, conn.auth)
	if err != nil {
		return err
	}
	defer session.Close()
	advertised, err := session.AdvertisedReferencesContext(ctx)
	if err != nil {
		return err
	}
	request := packp.NewUploadPackRequestFromCapabilities(advertised.Capabilities)
	request.Wants = wants
	request.Haves = []plumbing.Hash{have}
	if advertised.Capabilities.Supports(capability.Filter) {
		if err := request.Capabilities.Set(capability.Filter); err != nil {
			return err
		}
		request.Filter = packp.FilterTreeDepth(0)
	}
	resp, err := session.UploadPack(ctx, request)
	if err != nil {
		return err
	}
	defer resp.Close()
	return packfile.UpdateObjectStorage(into, io.LimitReader(withoutSideband(request, resp), maxHistoryBytes))
}

// withoutSideband extracts the pack from a host's response. The response may also carry progress messages.
func withoutSideband(request *packp.UploadPackRequest, resp io.Reader) io.Reader {
	switch {
	case request.Capabilities.Supports(capability.Sideband64k):
		return sideband.NewDemuxer(sideband.Sideband64k, resp)
	case request.Capabilities.Supports(capability.Sideband):
		return sideband.NewDemuxer(sideband.Sideband, resp)
	}
	return resp
}
