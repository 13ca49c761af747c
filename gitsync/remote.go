package gitsync

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/gitsync/gitcache"
	"github.com/mainstay-cluster/mainstay/internal/gitclient"
)

// listRefsTimeout is enough for looking up refs: one exchange of a few kilobytes.
const listRefsTimeout = 20 * time.Second

// remoteRepository is a repository on another host, with a copy of its newest commits in a cache. A cache that is
// corrupt in any way is deleted and fetched again.
type remoteRepository struct {
	Config
	location     location
	needsHistory bool            // the cache must have all ancestors of its commits
	cache        *gitcache.Cache // opened on first use; nil before that
	timeouts     int             // number of consecutive fetches that timed out
	tooLarge     plumbing.Hash   // the last commit that did not fit into the cache

	// version is the one to ask for. It becomes Version0 if only that works with the host.
	version         gitclient.Version
	version2URL     string // see gitclient.HTTP
	hasUsedVersion2 bool

	isTokenAmbiguous bool // it is either NAME:TOKEN, or a password with a colon
	isTokenWhole     bool // the host has rejected it as NAME:TOKEN
}

// Close implements io.Closer.
func (s *remoteRepository) Close() error {
	if s.cache == nil {
		return nil
	}
	open := s.cache
	s.cache = nil
	return open.Close()
}

// watch implements repository.
func (s *remoteRepository) watch(context.Context, chan<- struct{}) error { return errNoWatch }

func (s *remoteRepository) head(ctx context.Context, branch string) (head, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, listRefsTimeout, fmt.Errorf("no response within %s", listRefsTimeout))
	defer cancel()
	refs, err := s.lookUpRef(ctx, s.version, branch)
	if errors.Is(err, gitclient.ErrDenied) && s.isTokenAmbiguous {
		s.isTokenWhole = !s.isTokenWhole
		refs, err = s.lookUpRef(ctx, s.version, branch)
	}
	if err != nil && s.version == gitclient.Version2 && ctx.Err() == nil {
		refs, err = s.lookUpRef(ctx, gitclient.Version0, branch)
		if err == nil && !s.hasUsedVersion2 {
			s.version = gitclient.Version0
		}
	}
	if err != nil {
		return head{}, s.wrapError(ctx, "look up the branch", err)
	}
	return resolveBranch(branch, refs.HeadBranch(), refs.Hashes)
}

// lookUpRef asks the host for the wanted ref only. It skips the advertisement if the host is known to speak version 2.
func (s *remoteRepository) lookUpRef(
	ctx context.Context, version gitclient.Version, branch string,
) (*gitclient.Refs, error) {
	conn, err := s.dial(ctx, version, s.version2URL)
	s.version2URL = ""
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	wanted := plumbing.HEAD
	if branch != "" {
		wanted = branchRef(branch)
	}
	refs, err := conn.FindRef(wanted)
	if err == nil && refs.Version == gitclient.Version2 {
		s.version2URL, s.hasUsedVersion2 = conn.URL, true
	}
	return refs, err
}

func (s *remoteRepository) listRefs(ctx context.Context) (map[plumbing.ReferenceName]plumbing.Hash, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, listRefsTimeout, fmt.Errorf("no response within %s", listRefsTimeout))
	defer cancel()
	conn, err := s.dial(ctx, gitclient.Version0, "")
	if err != nil {
		return nil, s.wrapError(ctx, "list the refs", err)
	}
	defer conn.Close()
	refs, err := conn.ListRefs()
	if err != nil {
		return nil, s.wrapError(ctx, "list the refs", err)
	}
	return refs.Hashes, nil
}

func (s *remoteRepository) download(ctx context.Context, request gitclient.Request, receive gitclient.Receiver) error {
	conn, err := s.dial(ctx, s.version, "")
	if err != nil {
		return err
	}
	defer conn.Close()
	return conn.Fetch(request, receive)
}

// unreachableError is a network or server error. Rebuilding the cache would not fix it.
type unreachableError struct{ err error }

func (e *unreachableError) Error() string { return e.err.Error() }
func (e *unreachableError) Unwrap() error { return e.err }

// wrapError turns an error into one that names the repository, the cause and, if known, what to do about it. It removes
// credentials. Network and server errors become an unreachableError.
func (s *remoteRepository) wrapError(ctx context.Context, operation string, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return &unreachableError{fmt.Errorf("%s: %s: %w", s.location, operation, cause)}
	}
	remedy := sshRemedy(err)
	switch {
	case errors.Is(err, gitclient.ErrDenied):
		remedy = "; the server rejected the credentials: check the token or the token file; " +
			"if the host also checks the name, write NAME:TOKEN"
	case errors.Is(err, gitclient.ErrNotFound):
		remedy = "; check the URL, and that the credentials have read access"
	}
	wrapped := fmt.Errorf("%s: %s: %s%s", s.location, operation, withoutUserinfo(err.Error()), remedy)
	if remedy != "" || isUnreachable(err) {
		return &unreachableError{wrapped}
	}
	return wrapped
}

// isUnreachable reports whether the network has failed, or the host asks to try again later.
func isUnreachable(err error) bool {
	if status, ok := errors.AsType[*gitclient.StatusError](err); ok {
		return status.Code == http.StatusTooManyRequests || status.Code >= http.StatusInternalServerError
	}
	isGarbled := errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) || errors.Is(err, gitclient.ErrProtocol)
	return isGarbled || errors.As(err, new(net.Error)) || errors.As(err, new(*unreachableError))
}
