package gitsync

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/storer"
)

// repository is a Git repository that commits are read from. Only one goroutine at a time may use it.
type repository interface {
	// head returns the commit that a branch is at. If branch is "", it uses the branch that the repository's HEAD
	// names. It is cheap enough to poll.
	head(ctx context.Context, branch string) (head, error)
	// objects returns a database that holds the commit and its tree.
	objects(ctx context.Context, at head, fresh freshness) (storer.EncodedObjectStorer, error)
	// since compares the history of c with that of old. objects must have been called for c.
	since(ctx context.Context, c commit, old plumbing.Hash) (lineage, error)
	// watch sends a hint whenever the head may have moved, until ctx ends. It returns errNoWatch if the repository can
	// only be polled.
	watch(ctx context.Context, hints chan<- struct{}) error
	io.Closer
}

// freshness says how repository.objects may use its cached copy.
type freshness int

const (
	asItIs       freshness = iota // use the copy, and fetch what it lacks
	rebuilt                       // start over: the copy is damaged or out of date
	withoutFetch                  // use the copy, and return an error if it lacks the commit
)

// head is a branch and the commit it is at.
type head struct {
	branch string // without refs/heads/
	hash   plumbing.Hash
}

var errNoWatch = errors.New("this repository sends no events")

// open returns the repository that a Config names. It does not use the network yet.
func open(c Config) (repository, error) {
	at, err := parseLocation(c.Repo)
	if err != nil {
		return nil, err
	}
	switch {
	case at.kind == local:
		return &localRepository{dir: at.dir}, nil
	case at.kind == inStore && c.Origin == nil:
		return nil, errors.New("only the cluster's servers can read its own repository here; others read it by git")
	case at.kind == inStore:
		return &ownRepository{c.Origin}, nil
	}
	if c.CacheDir == "" {
		return nil, fmt.Errorf("repository %s: no directory is configured to keep a copy in", at)
	}
	return &remoteRepository{Config: c, at: at}, nil
}

// branchRef returns the full name of a branch that is given with or without refs/heads/.
func branchRef(branch string) plumbing.ReferenceName {
	return plumbing.NewBranchReferenceName(strings.TrimPrefix(branch, "refs/heads/"))
}

// choose finds the configured branch among references, or the one that HEAD points to if branch is "". Its error names
// the branches that exist.
func choose(branch string, target plumbing.ReferenceName, refs map[plumbing.ReferenceName]plumbing.Hash) (head, error) {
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
	switch {
	case len(others) == 0:
		return head{}, errors.New("the repository has no commits yet: commit something to it")
	case name == "":
		const text = "the repository's HEAD names no branch: choose one with --branch; it has %s"
		return head{}, fmt.Errorf(text, few(others))
	case branch == "":
		return head{}, fmt.Errorf("the repository's HEAD points to branch %s, which has no commits: "+
			"choose another with --branch; it has %s", name.Short(), few(others))
	}
	return head{}, fmt.Errorf("the repository has no branch %s; it has %s", name.Short(), few(others))
}

// few lists the first names and counts the rest.
func few(names []string) string {
	const most = 5
	if len(names) > most {
		return strings.Join(names[:most], ", ") + fmt.Sprintf(" and %d more", len(names)-most)
	}
	return strings.Join(names, ", ")
}
