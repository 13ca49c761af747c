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
)

const (
	// lookTimeout is enough for looking up references: one exchange of a few kilobytes.
	lookTimeout = 20 * time.Second
	// fetchTimeout is enough for most fetches: with a depth of one they take a few megabytes. After a timeout the next
	// attempt gets twice the time, up to maxFetchTimeout.
	fetchTimeout    = 60 * time.Second
	maxFetchTimeout = 10 * time.Minute
	// maxPacks is how many packs a cache may hold before it is replaced. Each fetch adds one, and nothing repacks them.
	maxPacks = 50
	// maxCacheBytes is far more than 32 MiB of manifests need when compressed. A larger cache holds other data.
	maxCacheBytes = 1 << 30
)

// remoteRepository is a repository on another machine, with a bare copy of its newest commit in a cache. A cache that
// is damaged in any way is deleted and fetched again.
type remoteRepository struct {
	Config
	at       location
	cache    *filesystem.Storage // nil until it is needed
	timeouts int                 // number of consecutive fetches that timed out

	uploadPack    string // the URL that answers version 2 of Git's protocol; "" if it is not known
	lookUpWorks   bool   // lookUp has succeeded at least once
	needsFullList bool   // lookUp does not work with this host, only listAll does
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

// connection is how to reach the repository for one operation.
type connection struct {
	url     string // for go-git
	auth    transport.AuthMethod
	close   func()
	relayed string // SSH only: the address of the relay
	path    string // SSH only: the repository's path on the host
}

func (s *remoteRepository) connect(ctx context.Context) (connection, error) {
	if s.at.kind == secureShell {
		return s.connectSSH(ctx)
	}
	auth, err := s.webAuth()
	return connection{url: s.at.forGoGit(), auth: auth, close: func() {}}, err
}

func (s *remoteRepository) head(ctx context.Context, branch string) (head, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, lookTimeout, fmt.Errorf("no answer within %s", lookTimeout))
	defer cancel()
	if !s.needsFullList {
		refs, err := s.lookUp(ctx, branch)
		var format *formatError
		switch {
		case err == nil:
			s.lookUpWorks = true
			return choose(branch, cmp.Or(refs.target, refs.guess()), refs.hashes)
		case errors.As(err, &format):
			return head{}, fmt.Errorf("%s: %w", s.at, format)
		case ctx.Err() != nil:
			return head{}, s.explain(ctx, "look up the branch", err)
		}
	}
	// go-git lists all references, but it works with more hosts and its errors say more.
	refs, err := s.listAll(ctx)
	if err != nil {
		return head{}, err
	}
	s.needsFullList = !s.lookUpWorks
	return choose(branch, refs.target, refs.hashes)
}

// lookUp asks the host for the wanted reference only.
func (s *remoteRepository) lookUp(ctx context.Context, branch string) (*references, error) {
	conn, err := s.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.close()
	wanted := plumbing.HEAD
	if branch != "" {
		wanted = branchRef(branch)
	}
	if s.at.kind == secureShell {
		return lookUpBySSH(conn, wanted)
	}
	return s.lookUpByWeb(ctx, conn, wanted)
}

// listAll has go-git list every reference of the host.
func (s *remoteRepository) listAll(ctx context.Context) (*references, error) {
	conn, err := s.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.close()
	remote := git.NewRemote(nil, &config.RemoteConfig{Name: "origin", URLs: []string{conn.url}})
	list, err := remote.ListContext(ctx, &git.ListOptions{Auth: conn.auth})
	if err != nil && !errors.Is(err, transport.ErrEmptyRemoteRepository) {
		return nil, s.explain(ctx, "look up the branch", err)
	}
	refs := &references{hashes: map[plumbing.ReferenceName]plumbing.Hash{}}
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

func (s *remoteRepository) objects(ctx context.Context, at head, fresh freshness) (storer.EncodedObjectStorer, error) {
	if fresh == rebuilt {
		if err := s.discard(); err != nil {
			return nil, err
		}
	}
	err := s.fetch(ctx, at, fresh)
	var unreachable *unreachableError
	if err != nil && ctx.Err() == nil && !errors.As(err, &unreachable) {
		// The cache may be damaged: try again with a new one.
		if err := s.discard(); err != nil {
			return nil, err
		}
		err = s.fetch(ctx, at, fresh)
	}
	if err != nil {
		return nil, err
	}
	return s.cache, nil
}

// fetch makes sure that the cache holds the commit of a head and its tree.
func (s *remoteRepository) fetch(ctx context.Context, at head, fresh freshness) error {
	if err := s.openCache(); err != nil {
		return err
	}
	if commit, err := object.GetCommit(s.cache, at.hash); err == nil {
		if _, err := commit.Tree(); err == nil {
			return nil
		}
	}
	if fresh == withoutFetch {
		return &unreachableError{errors.New("not fetched")}
	}
	timeout := min(fetchTimeout<<min(s.timeouts, 4), maxFetchTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("not finished within %s", timeout))
	defer cancel()
	conn, err := s.connect(ctx)
	if err != nil {
		return &unreachableError{err}
	}
	defer conn.close()
	err = s.fetchFrom(ctx, conn, at)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		s.timeouts++
	} else {
		s.timeouts = 0
	}
	return err
}

// fetchFrom fetches the branch into the cache. It returns an unreachableError if the branch has moved on from at.
func (s *remoteRepository) fetchFrom(ctx context.Context, conn connection, at head) error {
	ref := branchRef(at.branch)
	if err := s.fetchRefs(ctx, conn, 1, ref); err != nil {
		return err
	}
	// Mainstay does not need HEAD, but it lets people inspect the copy with git.
	if err := s.cache.SetReference(plumbing.NewSymbolicReference(plumbing.HEAD, ref)); err != nil {
		return fmt.Errorf("copy of %s: %w", s.at, err)
	}
	if _, err := object.GetCommit(s.cache, at.hash); err != nil {
		// The branch moved between the look-up and the fetch. The next look-up finds the commit that was fetched.
		return &unreachableError{fmt.Errorf("%s: branch %s moved while it was fetched", s.at, at.branch)}
	}
	return nil
}

// watchSize stops a fetch that would fill the disk.
func (s *remoteRepository) watchSize(ctx context.Context, stop context.CancelCauseFunc) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			if size := sizeOf(s.CacheDir); size > maxCacheBytes {
				stop(&TooLargeError{})
				return
			}
		}
	}
}

// TooLargeError means that a fetch was stopped because it would fill the disk.
type TooLargeError struct{}

func (*TooLargeError) Error() string {
	return fmt.Sprintf("the repository's newest commit takes more than %d MiB", maxCacheBytes>>20)
}

func sizeOf(dir string) (size int64) {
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

// openCache opens the cache. It starts with an empty one if there is none, or if the old one is damaged, belongs to
// another repository or holds too many packs.
func (s *remoteRepository) openCache() error {
	if s.cache != nil {
		if packs, err := s.cache.ObjectPacks(); err == nil && len(packs) <= maxPacks {
			return nil
		}
	}
	if s.foreign() || s.cache != nil {
		if err := s.discard(); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(s.CacheDir, 0o700); err != nil {
		return fmt.Errorf("make a directory for the copy of %s: %w", s.at, err)
	}
	options := filesystem.Options{KeepDescriptors: true}
	storage := filesystem.NewStorageWithOptions(osfs.New(s.CacheDir), cache.NewObjectLRU(objectCache), options)
	if packs, err := storage.ObjectPacks(); err != nil || len(packs) > maxPacks {
		if err := s.discard(); err != nil {
			return err
		}
		return s.openCache()
	}
	err := storage.Init()
	if s.foreign() { // never rewrite the file: on a full disk that would empty it, and the copy would be lost
		err = errors.Join(err, os.WriteFile(s.originFile(), []byte(s.at.String()), 0o600))
	}
	if err != nil {
		return fmt.Errorf("make a copy of %s: %w", s.at, err)
	}
	s.cache = storage
	return nil
}

// originFile returns the file that names the repository of which the cache is a copy.
func (s *remoteRepository) originFile() string { return filepath.Join(s.CacheDir, "mainstay-origin") }

// foreign reports whether the cache is not known to be a copy of this repository.
func (s *remoteRepository) foreign() bool {
	name, err := os.ReadFile(s.originFile())
	return err != nil || string(name) != s.at.String()
}

// discard deletes the cache.
func (s *remoteRepository) discard() error {
	if err := errors.Join(s.Close(), os.RemoveAll(s.CacheDir)); err != nil {
		return fmt.Errorf("delete the damaged copy of %s: %w", s.at, err)
	}
	return nil
}

// unreachableError is an error of the network or the other side, which a new cache would not fix.
type unreachableError struct{ err error }

func (e *unreachableError) Error() string { return e.err.Error() }
func (e *unreachableError) Unwrap() error { return e.err }

// explain turns an error into one that names the repository, the cause and, if known, what to do about it. It removes
// credentials. Errors of the network and the other side become an unreachableError.
func (s *remoteRepository) explain(ctx context.Context, doing string, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return &unreachableError{fmt.Errorf("%s: %s: %w", s.at, doing, cause)}
	}
	said := strings.TrimSpace(redact(err.Error())) // hosts end their answers with a new line
	remedy := ""
	switch {
	case errors.Is(err, transport.ErrAuthenticationRequired), errors.Is(err, transport.ErrAuthorizationFailed):
		remedy = "; the server wants other credentials: check the token, or the file it is in"
	case errors.Is(err, transport.ErrRepositoryNotFound):
		remedy = "; check its address, and that the credentials may read it"
	default:
		if hint := sshRemedy(err); hint != "" {
			remedy = hint
			break
		}
		if !isNetwork(err) {
			return fmt.Errorf("%s: %s: %s", s.at, doing, said)
		}
	}
	return &unreachableError{fmt.Errorf("%s: %s: %s%s", s.at, doing, said, remedy)}
}
