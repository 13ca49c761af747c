package gitsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/go-git/go-billy/v5/osfs"
	git "github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/config"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/cache"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"
	"github.com/go-git/go-git/v5/plumbing/transport"
	"github.com/go-git/go-git/v5/storage/filesystem"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

const (
	// listRefsTimeout is enough for looking up refs: one exchange of a few kilobytes.
	listRefsTimeout = 20 * time.Second
	// fetchTimeout is enough for most fetches: with a depth of one, they transfer only a few megabytes. After a timeout
	// the next attempt gets twice the time, up to maxFetchTimeout.
	fetchTimeout    = 60 * time.Second
	maxFetchTimeout = 10 * time.Minute
	// maxPacks is how many packs a cache may hold before it is replaced. Each fetch adds a pack, and the cache is never
	// repacked.
	maxPacks = 50
	// recentCommits is how far the branch may move during an upgrade. A store keeps as many revisions.
	recentCommits = 100
	// maxCacheBytes is far more than 32 MiB of manifests need when compressed. A larger cache must contain more than
	// manifests.
	maxCacheBytes = 1 << 30
)

// remoteRepository is a repository on another host, with a bare copy of its newest commit in a cache. A cache that is
// corrupt in any way is deleted and fetched again.
type remoteRepository struct {
	Config
	location location
	cache    *filesystem.Storage // opened on first use; nil before that
	timeouts int                 // number of consecutive fetches that timed out

	uploadPackURL   string // the URL that serves version 2 of Git's protocol; "" if it is not known
	lookupSucceeded bool   // lookUpRef has succeeded at least once
	needsFullList   bool   // lookUpRef does not work with this host, only listAllRefs does
}

// Close implements io.Closer.
func (s *remoteRepository) Close() error {
	if s.cache == nil {
		return nil
	}
	storage := s.cache
	s.cache = nil
	return storage.Close()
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
	if err != nil {
		return head{}, err
	}
	s.needsFullList = !s.lookupSucceeded
	return resolveBranch(branch, refs.target, refs.hashes)
}

// lookUpRef asks the host for the wanted ref only.
func (s *remoteRepository) lookUpRef(ctx context.Context, branch string) (*refList, error) {
	conn, err := s.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.close()
	wanted := plumbing.HEAD
	if branch != "" {
		wanted = branchRef(branch)
	}
	if s.location.kind == transportSSH {
		return s.lookUpOverSSH(conn, wanted)
	}
	return s.lookUpOverHTTP(ctx, conn, wanted)
}

// listAllRefs lists every ref on the host, using go-git.
func (s *remoteRepository) listAllRefs(ctx context.Context) (*refList, error) {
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

func (s *remoteRepository) objects(ctx context.Context, tip head, mode cacheMode) (storer.EncodedObjectStorer, error) {
	if mode == rebuildCache || mode == rebuildWithHistory || s.cacheLacksHistory() {
		if err := s.deleteCache(); err != nil {
			return nil, err
		}
	}
	err := s.fetch(ctx, tip, mode)
	if err != nil && ctx.Err() == nil && !errors.As(err, new(*unreachableError)) {
		// The cache may be corrupt: try again with a new one.
		if err := s.deleteCache(); err != nil {
			return nil, err
		}
		err = s.fetch(ctx, tip, mode)
	}
	if err != nil {
		return nil, err
	}
	return s.cache, nil
}

// fetch makes sure that the cache holds the commit of a head and its tree.
func (s *remoteRepository) fetch(ctx context.Context, tip head, mode cacheMode) error {
	if err := s.openCache(); err != nil {
		return err
	}
	if commit, err := object.GetCommit(s.cache, tip.hash); err == nil {
		if _, err := commit.Tree(); err == nil {
			return nil
		}
	}
	if mode == cacheOnly {
		return &unreachableError{errors.New("not fetched")}
	}
	timeout := s.nextFetchTimeout()
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("timed out after %s", timeout))
	defer cancel()
	conn, err := s.connect(ctx)
	if err != nil {
		return &unreachableError{err}
	}
	defer conn.close()
	depth := s.fetchDepth()
	if mode == rebuildWithHistory && depth != 0 {
		depth = recentCommits
	}
	err = s.fetchFrom(ctx, conn, tip, depth)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		s.timeouts++
	} else {
		s.timeouts = 0
	}
	return err
}

// fetchFrom fetches the branch into the cache. It returns an unreachableError if the branch no longer points to tip.
func (s *remoteRepository) fetchFrom(ctx context.Context, conn connection, tip head, depth int) error {
	ref := branchRef(tip.branch)
	if err := s.fetchRefs(ctx, conn, depth, ref); err != nil {
		return err
	}
	// Mainstay does not need HEAD, but it lets users inspect the cache with git.
	if err := s.cache.SetReference(plumbing.NewSymbolicReference(plumbing.HEAD, ref)); err != nil {
		return fmt.Errorf("cache of %s: %w", s.location, err)
	}
	if _, err := object.GetCommit(s.cache, tip.hash); err != nil {
		if fetched, _ := s.cache.Reference(ref); fetched != nil && fetched.Hash() == tip.hash {
			return fmt.Errorf("cache of %s: %w", s.location, err)
		}
		// The branch moved between the lookup and the fetch. The next lookup finds the commit that was fetched.
		return &unreachableError{fmt.Errorf("%s: branch %s was updated during the fetch", s.location, tip.branch)}
	}
	return nil
}

// enforceCacheLimit stops a fetch that would fill the disk.
func (s *remoteRepository) enforceCacheLimit(ctx context.Context, stop context.CancelCauseFunc) {
	for backoff.Sleep(ctx, time.Second) {
		if dirSize(s.CacheDir) > maxCacheBytes {
			stop(ErrTooLarge)
		}
	}
}

// ErrTooLarge means that a fetch was stopped because it would fill the disk.
var ErrTooLarge = fmt.Errorf("the copy of the repository is larger than %d MiB", maxCacheBytes>>20)

func dirSize(dir string) (size int64) {
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil // a temporary file that is gone by now
		}
		if info, err := entry.Info(); err == nil && info.Mode().IsRegular() {
			size += info.Size()
		}
		return nil
	})
	return size
}

// openCache opens the cache. It creates an empty cache if none exists. It also replaces a cache that is corrupt,
// belongs to another repository or holds too many packs.
func (s *remoteRepository) openCache() error {
	if s.cache != nil {
		if packs, err := s.cache.ObjectPacks(); err == nil && len(packs) <= maxPacks {
			return nil
		}
	}
	if s.cacheIsForeign() || s.cache != nil {
		if err := s.deleteCache(); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(s.CacheDir, 0o700); err != nil {
		return fmt.Errorf("create cache directory for %s: %w", s.location, err)
	}
	options := filesystem.Options{KeepDescriptors: true}
	files := osfs.New(s.CacheDir)
	if s.CacheKey != nil {
		files = decryptingFS{files, s.CacheKey}
	}
	storage := filesystem.NewStorageWithOptions(files, cache.NewObjectLRU(objectCacheSize), options)
	if packs, err := storage.ObjectPacks(); err != nil || len(packs) > maxPacks {
		if err := s.deleteCache(); err != nil {
			return err
		}
		return s.openCache()
	}
	err := storage.Init()
	if s.cacheIsForeign() { // on a full disk, rewriting a correct file would empty it and lose the cache
		err = errors.Join(err, os.WriteFile(filepath.Join(s.CacheDir, originFile), []byte(s.cacheOrigin()), 0o600))
	}
	if err != nil {
		return fmt.Errorf("initialize cache of %s: %w", s.location, err)
	}
	s.cache = storage
	return nil
}

// originFile is the file in a cache that holds cacheOrigin.
const originFile = "mainstay-origin"

// cacheOrigin returns the repository that the cache mirrors, and a line for each recipient that it is encrypted for.
func (s *remoteRepository) cacheOrigin() string {
	return strings.Join(append([]string{s.location.String()}, s.CacheKey.Recipients()...), "\n")
}

// cacheIsForeign reports whether the cache is not known to be a copy of this repository, encrypted with this key.
func (s *remoteRepository) cacheIsForeign() bool {
	name, err := os.ReadFile(filepath.Join(s.CacheDir, originFile))
	return err != nil || string(name) != s.cacheOrigin()
}

// deleteCache deletes the cache.
func (s *remoteRepository) deleteCache() error {
	if err := errors.Join(s.Close(), os.RemoveAll(s.CacheDir)); err != nil {
		return fmt.Errorf("delete cache of %s: %w", s.location, err)
	}
	return nil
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
	message := strings.TrimSpace(withoutUserinfo(err.Error())) // hosts end their responses with a newline
	remedy := sshRemedy(err)
	switch {
	case errors.Is(err, transport.ErrAuthenticationRequired), errors.Is(err, transport.ErrAuthorizationFailed):
		remedy = "; the server rejected the credentials: check the token or the token file"
	case errors.Is(err, transport.ErrRepositoryNotFound):
		remedy = "; check the URL, and that the credentials have read access"
	case remedy == "" && !isNetworkError(err):
		return fmt.Errorf("%s: %s: %s", s.location, operation, message)
	}
	return &unreachableError{fmt.Errorf("%s: %s: %s%s", s.location, operation, message, remedy)}
}
