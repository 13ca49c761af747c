package gitsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/mainstay-cluster/mainstay/gitsync/gitcache"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/gitclient"
)

const (
	// fetchTimeout is enough for most fetches, which transfer only what has changed. After a timeout the next attempt
	// gets twice the time, up to maxFetchTimeout.
	fetchTimeout    = 60 * time.Second
	maxFetchTimeout = 10 * time.Minute
	// recentCommits is how far the branch may move during an upgrade. A store keeps as many revisions.
	recentCommits = 100
)

// wantedCommit is a commit, and the ref through which it is fetched.
type wantedCommit struct {
	ref  plumbing.ReferenceName
	hash plumbing.Hash
}

func (s *remoteRepository) objects(ctx context.Context, tip head, mode cacheMode) (storer.EncodedObjectStorer, error) {
	return s.objectsOf(ctx, mode, wantedCommit{branchRef(tip.branch), tip.hash})
}

// objectsOf returns a database that holds the wanted commits and their trees.
func (s *remoteRepository) objectsOf(
	ctx context.Context, mode cacheMode, wanted ...wantedCommit,
) (storer.EncodedObjectStorer, error) {
	if mode == rebuildCache || mode == rebuildWithHistory {
		if err := s.deleteCache(); err != nil {
			return nil, err
		}
	}
	err := s.fetch(ctx, mode, wanted)
	if ctx.Err() == nil && cacheMayBeCorrupt(err) {
		if err := s.deleteCache(); err != nil {
			return nil, err
		}
		err = s.fetch(ctx, mode, wanted)
	}
	if err != nil {
		return nil, err
	}
	return s.cache.Objects(), nil
}

func cacheMayBeCorrupt(err error) bool {
	return err != nil && !errors.Is(err, gitcache.ErrTooLarge) && !errors.As(err, new(*unreachableError))
}

// fetch makes sure that the cache holds the wanted commits. It returns an unreachableError if a ref no longer points to
// its commit.
func (s *remoteRepository) fetch(ctx context.Context, mode cacheMode, wanted []wantedCommit) error {
	if err := s.openCache(); err != nil {
		return err
	}
	last := wanted[len(wanted)-1].hash
	switch {
	case !slices.ContainsFunc(wanted, s.lacks):
		return nil
	case mode == cacheOnly:
		return &unreachableError{errors.New("not fetched")}
	case last == s.tooLarge: // each retry would download it again
		return fmt.Errorf("%s: fetch: %w", s.location, gitcache.ErrTooLarge)
	}
	err := s.fetchRefs(ctx, s.requestFor(mode, wanted))
	if errors.Is(err, gitcache.ErrTooLarge) {
		s.tooLarge = last
	}
	if err != nil {
		return err
	}
	i := slices.IndexFunc(wanted, s.lacks)
	switch {
	case i < 0:
		return nil
	case s.cache.Objects().Has(wanted[i].hash):
		return fmt.Errorf("cache of %s: commit %s cannot be read", s.location, shortHash(wanted[i].hash))
	}
	// The ref moved between the lookup and the fetch. The next lookup finds the commit that was fetched.
	return &unreachableError{fmt.Errorf("%s: %s was updated during the fetch", s.location, wanted[i].ref.Short())}
}

// fetchEarlier makes sure that the cache holds a commit, which need not be the head of its branch any more.
func (s *remoteRepository) fetchEarlier(ctx context.Context, tip head) error {
	wanted := wantedCommit{branchRef(tip.branch), tip.hash}
	if err := s.openCache(); err != nil || !s.lacks(wanted) {
		return err
	}
	request := s.requestFor(useCache, nil)
	request.Wants = []plumbing.Hash{tip.hash}
	if s.fetchRefs(ctx, request) == nil && !s.lacks(wanted) {
		return nil
	}
	request = s.requestFor(rebuildWithHistory, []wantedCommit{wanted}) // some hosts serve only the commits of refs
	request.Haves = nil
	if err := s.fetchRefs(ctx, request); err != nil || !s.lacks(wanted) {
		return err
	}
	const format = "commit %s is not among the last %d of branch %s: push a commit"
	return fmt.Errorf(format, shortHash(tip.hash), recentCommits, tip.branch)
}

func (s *remoteRepository) lacks(wanted wantedCommit) bool {
	commit, err := object.GetCommit(s.cache.Objects(), wanted.hash)
	return err != nil || !s.cache.Objects().Has(commit.TreeHash)
}

// requestFor returns a request for what the cache lacks.
func (s *remoteRepository) requestFor(mode cacheMode, wanted []wantedCommit) gitclient.Request {
	request := gitclient.Request{Haves: s.cache.Tips(), Thin: true}
	for _, w := range wanted {
		request.Refs = append(request.Refs, w.ref)
	}
	switch {
	case s.needsHistory:
	case mode == rebuildWithHistory:
		request.Depth = recentCommits
	default:
		request.Depth = 1
	}
	return request
}

// fetchRefs adds the requested pack to the cache.
func (s *remoteRepository) fetchRefs(ctx context.Context, request gitclient.Request) error {
	timeout := s.nextFetchTimeout()
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("timed out after %s", timeout))
	defer cancel()
	err := s.download(ctx, request, s.cache.Add)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		s.timeouts++
	} else {
		s.timeouts = 0
	}
	switch {
	case errors.Is(err, gitcache.ErrTooLarge):
		return fmt.Errorf("%s: fetch: %w", s.location, gitcache.ErrTooLarge)
	case err != nil:
		return s.wrapError(ctx, "fetch", err)
	}
	return nil
}

// nextFetchTimeout returns the time limit for a fetch into the open cache. The first fetch transfers everything, so it
// gets the maximum: ReadCluster does not remember earlier attempts, and a slow fetch would never finish.
func (s *remoteRepository) nextFetchTimeout() time.Duration {
	if len(s.cache.Tips()) == 0 {
		return maxFetchTimeout
	}
	return backoff.Exponential{First: fetchTimeout, Max: maxFetchTimeout}.Delay(s.timeouts + 1)
}

func (s *remoteRepository) openCache() error {
	if s.cache != nil {
		return nil
	}
	cache, err := gitcache.Open(s.cacheConfig())
	if err != nil {
		return fmt.Errorf("open cache of %s: %w", s.location, err)
	}
	s.cache = cache
	return nil
}

func (s *remoteRepository) cacheConfig() gitcache.Config {
	return gitcache.Config{
		Dir:        s.CacheDir,
		Repository: s.location.String(),
		Key:        s.CacheKey,
		Shallow:    !s.needsHistory,
		Limit:      cmp.Or(s.cacheLimit, gitcache.MaxBytes),
		Keep:       s.keep,
	}
}

func (s *remoteRepository) deleteCache() error {
	if err := errors.Join(s.Close(), os.RemoveAll(s.CacheDir)); err != nil {
		return fmt.Errorf("delete cache of %s: %w", s.location, err)
	}
	return nil
}
