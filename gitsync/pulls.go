package gitsync

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/storer"
)

// Pulls reads the pull requests of a repository. A pull request is either one of the host's pull request refs or a
// plain branch. Pulls keeps its own copy of the repository, with history. It is not safe for concurrent use.
type Pulls struct {
	source repository
	remote *remoteRepository // nil if the repository is on this host
}

// Pull is the newest commit of a pull request.
type Pull struct {
	Ref    string // the ref's full name, such as refs/pull/12/head
	Number int    // the pull request's number; 0 for a branch
	Commit plumbing.Hash
}

// OpenPulls returns a Pulls without using the network. c.CacheDir must not be shared with anything else.
func OpenPulls(c Config) (*Pulls, error) {
	source, err := openRepository(c)
	if err != nil {
		return nil, err
	}
	remote, isRemote := source.(*remoteRepository)
	if isRemote {
		remote.needsHistory = true // a merge needs the common ancestor
	}
	return &Pulls{source, remote}, nil
}

// Close implements io.Closer.
func (p *Pulls) Close() error { return p.source.Close() }

// Poll returns the commit of a branch and all refs that match a pattern, ordered by number and name. A pattern looks
// like refs/pull/*/head, or feature/* for branches.
func (p *Pulls) Poll(ctx context.Context, branch string, patterns []string) (plumbing.Hash, []Pull, error) {
	refs, err := p.source.listRefs(ctx)
	if err != nil {
		return plumbing.ZeroHash, nil, err
	}
	tip, err := resolveBranch(branch, "", refs)
	if err != nil {
		return plumbing.ZeroHash, nil, err
	}
	var found []Pull
	for _, name := range slices.Sorted(maps.Keys(refs)) {
		if name == branchRef(branch) || !matchesAny(patterns, name.String()) {
			continue
		}
		found = append(found, Pull{Ref: name.String(), Number: pullNumber(name), Commit: refs[name]})
	}
	slices.SortStableFunc(found, func(a, b Pull) int { return cmp.Compare(a.Number, b.Number) })
	return tip.hash, found, nil
}

func matchesAny(patterns []string, ref string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		if !strings.HasPrefix(pattern, "refs/") {
			pattern = branchRef(pattern).String()
		}
		ok, err := path.Match(pattern, ref)
		return ok && err == nil
	})
}

// pullNumber returns the number in a name such as refs/merge-requests/12/head, 0 for a branch.
func pullNumber(ref plumbing.ReferenceName) int {
	if ref.IsBranch() {
		return 0
	}
	for part := range strings.SplitSeq(ref.String(), "/") {
		if n, err := strconv.Atoi(part); err == nil && n > 0 {
			return n
		}
	}
	return 0
}

func (s *localRepository) listRefs(context.Context) (map[plumbing.ReferenceName]plumbing.Hash, error) {
	repo, err := s.storage()
	if err != nil {
		return nil, err
	}
	refs, err := repo.IterReferences()
	if err != nil {
		return nil, fmt.Errorf("list refs: %w", err)
	}
	found := map[plumbing.ReferenceName]plumbing.Hash{}
	err = refs.ForEach(func(ref *plumbing.Reference) error {
		if ref.Type() == plumbing.HashReference {
			found[ref.Name()] = ref.Hash()
		}
		return nil
	})
	return found, err
}

// Objects returns a database that holds the newest commits of the branch and of a pull request, with their history.
func (p *Pulls) Objects(
	ctx context.Context, branch string, branchHead plumbing.Hash, pull Pull,
) (storer.EncodedObjectStorer, error) {
	if p.remote == nil {
		objects, err := p.source.objects(ctx, head{branch, branchHead}, useCache)
		if err == nil && objects.HasEncodedObject(pull.Commit) != nil {
			objects, err = p.source.objects(ctx, head{pull.Ref, pull.Commit}, useCache)
		}
		return objects, err
	}
	target := wantedCommit{branchRef(branch), branchHead}
	return p.remote.objectsOf(ctx, useCache, target, wantedCommit{plumbing.ReferenceName(pull.Ref), pull.Commit})
}
