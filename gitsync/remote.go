package gitsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	git "github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/config"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/transport"
	githttp "github.com/go-git/go-git/v5/plumbing/transport/http"
	"github.com/mainstay-cluster/mainstay/gitsync/gitcache"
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

	uploadPackURL   string // the URL that serves version 2 of Git's protocol; "" if it is not known
	lookupSucceeded bool   // lookUpRef has succeeded at least once
	needsFullList   bool   // lookUpRef does not work with this host, only listAllRefs does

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

// connection describes how to reach the repository for one operation.
type connection struct {
	url       string // for go-git
	auth      transport.AuthMethod
	close     func()
	relayAddr string // SSH only: the address of the relay
}

func (s *remoteRepository) connect(ctx context.Context) (connection, error) {
	if s.location.kind == transportSSH {
		return s.connectSSH(ctx)
	}
	auth, err := s.httpAuth()
	return connection{url: s.location.forGoGit(), auth: auth, close: func() {}}, err
}

func (s *remoteRepository) head(ctx context.Context, branch string) (head, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, listRefsTimeout, fmt.Errorf("no response within %s", listRefsTimeout))
	defer cancel()
	if !s.needsFullList {
		refs, err := s.lookUpRef(ctx, branch)
		var format *objectFormatError
		switch {
		case err == nil:
			s.lookupSucceeded = true
			return resolveBranch(branch, cmp.Or(refs.target, refs.guessHeadBranch()), refs.hashes)
		case errors.As(err, &format):
			return head{}, fmt.Errorf("%s: %w", s.location, format)
		case ctx.Err() != nil:
			return head{}, s.wrapError(ctx, "look up the branch", err)
		}
	}
	// Fall back to go-git. It is slower because it lists all refs, but it works with more hosts and gives better
	// errors.
	refs, err := s.listAllRefs(ctx)
	if errors.Is(err, errCredentials) && s.isTokenAmbiguous {
		s.isTokenWhole = !s.isTokenWhole
		refs, err = s.listAllRefs(ctx)
	}
	if err != nil {
		return head{}, err
	}
	s.needsFullList = !s.lookupSucceeded
	return resolveBranch(branch, refs.target, refs.hashes)
}

// lookUpRef asks the host for the wanted ref only. It skips the advertisement if the host is known to speak version 2.
func (s *remoteRepository) lookUpRef(ctx context.Context, branch string) (*refList, error) {
	knownURL := s.uploadPackURL
	s.uploadPackURL = ""
	upload, err := s.dial(ctx, knownURL)
	if err != nil {
		return nil, err
	}
	defer upload.close()
	wanted := plumbing.HEAD
	if branch != "" {
		wanted = branchRef(branch)
	}
	refs, err := upload.findRef(wanted)
	if err == nil && refs.v2 {
		s.uploadPackURL = upload.url
	}
	return refs, err
}

// listAllRefs lists every ref on the host, using go-git.
func (s *remoteRepository) listAllRefs(ctx context.Context) (*refList, error) {
	ctx = s.guard.attach(ctx)
	conn, err := s.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.close()
	remote := git.NewRemote(nil, &config.RemoteConfig{Name: "origin", URLs: []string{conn.url}})
	list, err := remote.ListContext(ctx, &git.ListOptions{Auth: conn.auth})
	if err != nil && !errors.Is(err, transport.ErrEmptyRemoteRepository) {
		return nil, s.wrapError(ctx, "look up the branch", err)
	}
	refs := &refList{hashes: map[plumbing.ReferenceName]plumbing.Hash{}}
	for _, ref := range list {
		switch {
		case ref.Name() == plumbing.HEAD && ref.Type() == plumbing.SymbolicReference:
			refs.target = ref.Target()
		case ref.Type() == plumbing.HashReference:
			refs.hashes[ref.Name()] = ref.Hash()
		}
	}
	return refs, nil
}

var errCredentials = errors.New("the server rejected the credentials: check the token or the token file; " +
	"if the host also checks the name, write NAME:TOKEN")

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
	message := strings.TrimRight(withoutUserinfo(err.Error()), ": \r\n") // a host's response follows, if it has one
	remedy := sshRemedy(err)
	switch {
	case errors.Is(err, transport.ErrAuthenticationRequired), errors.Is(err, transport.ErrAuthorizationFailed):
		return &unreachableError{fmt.Errorf("%s: %s: %s; %w", s.location, operation, message, errCredentials)}
	case errors.Is(err, transport.ErrRepositoryNotFound):
		remedy = "; check the URL, and that the credentials have read access"
	case remedy == "" && !isNetworkError(err) && !isOverloaded(err):
		return fmt.Errorf("%s: %s: %s", s.location, operation, message)
	}
	return &unreachableError{fmt.Errorf("%s: %s: %s%s", s.location, operation, message, remedy)}
}

// isOverloaded reports whether a host has responded with a status that asks to try again later.
func isOverloaded(err error) bool {
	unexpected, ok := errors.AsType[*plumbing.UnexpectedError](err)
	if !ok {
		return false
	}
	failed, ok := errors.AsType[*githttp.Err](unexpected.Err) // unexpected has no Unwrap method
	if !ok {
		return false
	}
	status := failed.StatusCode()
	return status == http.StatusTooManyRequests || status >= http.StatusInternalServerError
}
