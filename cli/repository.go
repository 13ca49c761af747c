package cli

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/transport"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// maxSources is how many Sources are read to collect commits. Each Source names the commit that last changed its
// object, so Sources give a sample of the repository's whole history.
const maxSources = "500"

// checkRepository fails if the local Git repository is definitely not the cluster's repository. That is the case if it
// has none of the commits that the cluster knows, and no remote with the cluster's repository URL. When in doubt, as
// with forks and shallow clones, checkRepository returns nil. hint is appended to the error.
func checkRepository(ctx context.Context, c *client, hint string) error {
	repo, err := openRepository()
	if err != nil || !hasFullHistory(repo) {
		return nil
	}
	cluster, err := clusterOf(ctx, c, nil)
	if err != nil || cluster.Status.Repo == "" || hasAddress(repo, cluster.Status.Repo) {
		return nil // if the request fails, the command's own requests explain why
	}
	if hasCommit(repo, cluster.Status.Head) {
		return nil
	}
	known, err := knownCommits(ctx, c)
	isLocal := func(commit string) bool { return hasCommit(repo, commit) }
	if err != nil || len(known) == 0 || slices.ContainsFunc(known, isLocal) {
		return nil
	}
	return fmt.Errorf("the local Git repository is not the one that the cluster syncs, %s: "+
		"they have no commit in common\n%s", oneLine(cluster.Status.Repo), hint)
}

// knownCommits returns the commits that the cluster knows: the commit of each Revision, and the commits that last
// changed the declared objects.
func knownCommits(ctx context.Context, c *client) (known []string, err error) {
	revisions, _, err := list[*object.Revision](ctx, c, "", nil)
	if err != nil {
		return nil, err
	}
	for _, r := range revisions {
		known = append(known, r.Spec.Commit)
	}
	sources, _, err := list[*object.Source](ctx, c, "", url.Values{"limit": {maxSources}})
	for _, s := range sources {
		known = append(known, s.Spec.Commit)
	}
	return known, err
}

func hasCommit(repo *git.Repository, commit string) bool {
	_, err := repo.CommitObject(plumbing.NewHash(commit))
	return err == nil
}

// hasFullHistory reports whether repo itself holds its whole history. A shallow clone does not, nor does a clone that
// uses alternates.
func hasFullHistory(repo *git.Repository) bool {
	shallow, err := repo.Storer.Shallow()
	if err != nil || len(shallow) > 0 {
		return false
	}
	storage, ok := repo.Storer.(readableStorage)
	if !ok {
		return false
	}
	_, err = storage.Filesystem().Stat("objects/info/alternates")
	return err != nil
}

// hasAddress reports whether repo or one of its remotes has the given address.
func hasAddress(repo *git.Repository, address string) bool {
	wanted := canonicalAddress(address)
	if tree, err := repo.Worktree(); err == nil && canonicalAddress(tree.Filesystem.Root()) == wanted {
		return true
	}
	config, err := repo.Config()
	if err != nil {
		return true
	}
	for _, remote := range config.Remotes {
		for _, remoteAddress := range remote.URLs {
			if canonicalAddress(remoteAddress) == wanted {
				return true
			}
		}
	}
	return false
}

// canonicalAddress normalizes a repository's address, so that addresses can be
// compared.
func canonicalAddress(address string) string {
	parsed, err := transport.NewEndpoint(address)
	if err != nil {
		return address
	}
	path := parsed.Path
	if parsed.Protocol == "file" {
		if real, err := filepath.EvalSymlinks(path); err == nil {
			path = real
		}
		path = strings.TrimSuffix(filepath.ToSlash(path), "/.git")
	}
	return strings.ToLower(cmp.Or(parsed.Host, "localhost")) + "/" + strings.TrimSuffix(strings.Trim(path, "/"), ".git")
}
