package fetch

import (
	"context"
	"os"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// MayBeBranch reports whether a Ref could name a branch. Only the host can tell a branch from a tag.
func MayBeBranch(ref remote.Ref) bool {
	isRange := ref.Revision == "" && ref.Version != ""
	return ref.Type == remote.Git && !isRange && !commitHash.MatchString(ref.Revision)
}

// BranchHead returns the commit that the requested branch is at, or "" if the request names no branch. It downloads no
// files.
func (c *Client) BranchHead(ctx context.Context, request remote.Request) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, maxTime)
	defer cancel()
	s, err := c.newSession(ctx, request)
	if err != nil {
		return "", err
	}
	defer s.transport.CloseIdleConnections()
	dir, err := os.MkdirTemp("", "mainstay-fetch-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	conn, refs, err := s.connect(ctx, dir)
	if err != nil {
		return "", s.withoutBody(err)
	}
	conn.Close()
	name, err := s.chooseRef(refs)
	switch {
	case name == plumbing.HEAD:
		return refs.Head.String(), nil
	case name.IsBranch():
		return refs.Hashes[name].String(), nil
	}
	return "", err
}
