package gitsync

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/gitclient"
)

// repository is a Git repository that commits are read from. Only one goroutine at a time may use it.
type repository interface {
	// head returns the commit that a branch points to. If branch is "", it uses the branch that the repository's HEAD
	// names. head is cheap enough to poll.
	head(ctx context.Context, branch string) (head, error)
	// listRefs lists all refs that name an object.
	listRefs(ctx context.Context) (map[plumbing.ReferenceName]plumbing.Hash, error)
	// objects returns a database that holds the commit and its tree.
	objects(ctx context.Context, tip head, mode cacheMode) (storer.EncodedObjectStorer, error)
	// compareHistory compares the history of c with that of old. objects must have been called for c.
	compareHistory(ctx context.Context, c commit, old plumbing.Hash) (ancestry, error)
	// watch signals wake whenever the head may have moved, until ctx is done. It returns errNoWatch if the repository
	// can only be polled.
	watch(ctx context.Context, wake chan<- struct{}) error
	io.Closer
}

// cacheMode says how repository.objects may use its cache.
type cacheMode int

const (
	useCache           cacheMode = iota // use the cache, and fetch what it lacks
	rebuildCache                        // start over: the cache is corrupt or out of date
	rebuildWithHistory                  // like rebuildCache, but also fetch the recent commits of the branch
	cacheOnly                           // use the cache, and return an error if it lacks the commit
)

// head is a branch and the commit it points to.
type head struct {
	branch string // without refs/heads/
	hash   plumbing.Hash
}

var errNoWatch = errors.New("this repository cannot be watched")

// openRepository returns the repository that a Config names. It does not use the network yet.
func openRepository(c Config) (repository, error) {
	loc, err := parseLocation(c.Repo)
	if err != nil {
		return nil, err
	}
	switch {
	case loc.kind == transportLocal:
		return &localRepository{dir: loc.dir, tempDir: c.tempDir()}, nil
	case loc.kind == transportStore && c.Origin == nil:
		return nil, errors.New("only servers can open the cluster's own repository directly: use git clone")
	case loc.kind == transportStore:
		return &ownRepository{c.Origin}, nil
	}
	if c.CacheDir == "" {
		return nil, fmt.Errorf("repository %s: no cache directory is configured", loc)
	}
	needsHistory := c.Signers != "" // verification walks back to the last verified commit
	return &remoteRepository{Config: c, location: loc, needsHistory: needsHistory, version: gitclient.Version2}, nil
}

// branchRef returns the full name of a branch that is given with or without refs/heads/.
func branchRef(branch string) plumbing.ReferenceName {
	return plumbing.NewBranchReferenceName(strings.TrimPrefix(branch, "refs/heads/"))
}

// resolveBranch finds the configured branch among refs, or the one that HEAD points to if branch is "". Its error names
// the branches that exist.
func resolveBranch(
	branch string, target plumbing.ReferenceName, refs map[plumbing.ReferenceName]plumbing.Hash,
) (head, error) {
	name := target
	if branch != "" {
		name = branchRef(branch)
	}
	if hash, ok := refs[name]; ok {
		return head{name.Short(), hash}, nil
	}
	var others []string
	for ref := range refs {
		if ref.IsBranch() {
			others = append(others, ref.Short())
		}
	}
	slices.Sort(others)
	return head{}, noBranchError{missingBranchError(branch, name, others)}
}

// noBranchError means that the repository is readable but does not have the branch.
type noBranchError struct{ error }

// missingBranchError explains why the ref called name is missing. others lists the branches that exist.
func missingBranchError(branch string, name plumbing.ReferenceName, others []string) error {
	switch {
	case len(others) == 0:
		return errors.New("the repository has no commits yet: commit something to it")
	case name == "":
		const text = "the repository's HEAD names no branch: choose one with --branch; it has %s"
		return fmt.Errorf(text, display.FirstNames(others, 5))
	case branch == "":
		return fmt.Errorf("the repository's HEAD points to branch %s, which has no commits: "+
			"choose another with --branch; it has %s", name.Short(), display.FirstNames(others, 5))
	}
	return fmt.Errorf("the repository has no branch %s; it has %s", name.Short(), display.FirstNames(others, 5))
}

// tempDir returns the directory for large temporary files of a local repository. The system's own may be in memory.
func (c Config) tempDir() string {
	if c.CacheDir == "" {
		return os.TempDir()
	}
	return filepath.Dir(c.CacheDir)
}
