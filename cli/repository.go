package cli

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/transport"
	"github.com/go-git/go-git/v5/storage/filesystem"

	"github.com/mainstay-cluster/mainstay/object"
)

// enoughSources is how many Sources are read to collect commits. Objects were last changed at different times, so these
// commits come from all over the repository's history.
const enoughSources = "500"

// checkRepository fails if the local Git repository is certainly not the one that the cluster follows: it has none of
// the commits that the cluster knows, and no remote with the cluster's address. When in doubt, as with forks and
// shallow clones, it returns nil. instead is advice for the user, and is appended to the error.
func checkRepository(ctx context.Context, c *client, instead string) error {
	repo, err := openRepository()
	if err != nil || !isWhole(repo) {
		return nil
	}
	cluster, err := clusterOf(ctx, c, nil)
	if err != nil || cluster.Status.Repo == "" || isAt(repo, cluster.Status.Repo) {
		return nil // if there is no answer, the command's own requests explain why
	}
	if hasCommit(repo, cluster.Status.Head) {
		return nil
	}
	known, err := knownCommits(ctx, c)
	if err != nil || len(known) == 0 {
		return nil
	}
	for commit := range known {
		if hasCommit(repo, commit) {
			return nil
		}
	}
	return fmt.Errorf("the Git repository here is not the one that the cluster follows, %s: "+
		"they have no commit in common\n%s", oneLine(cluster.Status.Repo), instead)
}

func hasCommit(repo *git.Repository, commit string) bool {
	_, err := repo.CommitObject(plumbing.NewHash(commit))
	return err == nil
}

// isWhole reports whether repo itself holds its whole history. A shallow clone does not, nor does a clone that borrows
// objects from another repository.
func isWhole(repo *git.Repository) bool {
	cut, err := repo.Storer.Shallow()
	if err != nil || len(cut) > 0 {
		return false
	}
	storage, ok := repo.Storer.(*filesystem.Storage)
	if !ok {
		return false
	}
	_, err = storage.Filesystem().Stat("objects/info/alternates")
	return err != nil
}

// knownCommits returns the commits that the cluster knows: those of its revisions, and those that last changed the
// objects that it runs.
func knownCommits(ctx context.Context, c *client) (map[string]bool, error) {
	known := map[string]bool{}
	revisions, _, err := list[*object.Revision](ctx, c, "", nil)
	if err != nil {
		return nil, err
	}
	for _, r := range revisions {
		known[r.Spec.Commit] = true
	}
	sources, _, err := list[*object.Source](ctx, c, "", url.Values{"limit": {enoughSources}})
	for _, s := range sources {
		known[s.Spec.Commit] = true
	}
	return known, err
}

// isAt reports whether repo or one of its remotes has the given address.
func isAt(repo *git.Repository, address string) bool {
	wanted := canonical(address)
	if tree, err := repo.Worktree(); err == nil && canonical(tree.Filesystem.Root()) == wanted {
		return true
	}
	config, err := repo.Config()
	if err != nil {
		return true
	}
	for _, remote := range config.Remotes {
		for _, remoteAddress := range remote.URLs {
			if canonical(remoteAddress) == wanted {
				return true
			}
		}
	}
	return false
}

// canonical returns one form for all the ways to write the address of a repository, so that addresses can be compared.
func canonical(address string) string {
	at, err := transport.NewEndpoint(address)
	if err != nil {
		return address
	}
	path := at.Path
	if at.Protocol == "file" {
		if real, err := filepath.EvalSymlinks(path); err == nil {
			path = real
		}
		path = strings.TrimSuffix(path, "/.git")
	}
	return strings.ToLower(cmp.Or(at.Host, "localhost")) + "/" + strings.TrimSuffix(strings.Trim(path, "/"), ".git")
}
