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
)

// maxHistoryBytes is enough for 100 000 commits without their trees.
const maxHistoryBytes = 32 << 20

// since implements repository. The cache has no history, so since asks the host for the commits that are reachable from
// c but not from old. If the host omits a parent of one of them, that parent is a common ancestor.
func (s *remoteRepository) since(ctx context.Context, c commit, old plumbing.Hash) (lineage, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, lookTimeout, fmt.Errorf("no answer within %s", lookTimeout))
	defer cancel()
	conn, err := s.connect(ctx)
	if err != nil {
		return lineage{}, err
	}
	defer conn.close()
	commits := memory.NewStorage()
	if err := fetchCommits(ctx, conn, c.hash, old, commits); err != nil {
		return lineage{}, s.explain(ctx, "read the history", err)
	}
	if len(commits.Commits) == 0 {
		return lineage{related: true}, nil // the branch went back to a commit before old
	}
	for _, encoded := range commits.Commits {
		known, err := object.DecodeCommit(commits, encoded)
		if err != nil {
			return lineage{}, fmt.Errorf("read the history: %w", err)
		}
		for _, parent := range known.ParentHashes {
			if commits.HasEncodedObject(parent) != nil {
				return lineage{related: true, passed: firstParents(commits, c.hash, nil)}, nil
			}
		}
	}
	return lineage{}, nil
}

// fetchCommits stores the commits that are reachable from want but not from have. A host that does not support filters
// also sends their trees and files.
func fetchCommits(ctx context.Context, conn connection, want, have plumbing.Hash, into *memory.Storage) error {
	endpoint, err := transport.NewEndpoint(conn.url)
	if err != nil {
		return err
	}
	host, err := client.NewClient(endpoint)
	if err != nil {
		return err
	}
	session, err := host.NewUploadPackSession(endpoint, conn.auth)
	if err != nil {
		return err
	}
	defer session.Close()
	offer, err := session.AdvertisedReferencesContext(ctx)
	if err != nil {
		return err
	}
	request := packp.NewUploadPackRequestFromCapabilities(offer.Capabilities)
	request.Wants = []plumbing.Hash{want}
	request.Haves = []plumbing.Hash{have}
	if offer.Capabilities.Supports(capability.Filter) {
		if err := request.Capabilities.Set(capability.Filter); err != nil {
			return err
		}
		request.Filter = packp.FilterTreeDepth(0)
	}
	answer, err := session.UploadPack(ctx, request)
	if err != nil {
		return err
	}
	defer answer.Close()
	return packfile.UpdateObjectStorage(into, io.LimitReader(withoutSideband(request, answer), maxHistoryBytes))
}

// withoutSideband returns the pack in a host's answer, which may be mixed with progress messages.
func withoutSideband(request *packp.UploadPackRequest, answer io.Reader) io.Reader {
	switch {
	case request.Capabilities.Supports(capability.Sideband64k):
		return sideband.NewDemuxer(sideband.Sideband64k, answer)
	case request.Capabilities.Supports(capability.Sideband):
		return sideband.NewDemuxer(sideband.Sideband, answer)
	}
	return answer
}
