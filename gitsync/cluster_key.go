package gitsync

import (
	"context"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// checkClusterKey sets the fingerprint of a commit's cluster key. It rejects the commit if this server cannot decrypt
// that key, or if the commit changes it without the confirming trailer.
func (l *commitLoader) checkClusterKey(ctx context.Context, tree load.Tree, c *loadedCommit) error {
	file, err := clusterkey.Read(ctx, tree)
	if err != nil {
		return err
	}
	c.problems = append(l.openClusterKey(file), file.Check(tables.Cluster(l.store.View()), c.message)...)
	c.clusterKey = file.Fingerprint
	return nil
}

func (l *commitLoader) openClusterKey(file clusterkey.File) []object.Problem {
	var key *agekey.Key
	if l.loader.Server != nil {
		key = l.loader.Server.Key
	}
	opened, problems := file.Open(key)
	l.ClusterKeys.Add(opened)
	return problems
}

// recallClusterKey reads the cluster's key from the local copy of the repository, unless this server has it. So a new
// leader has the key even if the Git host is down, or the newest commit is rejected. Any commit will do, because only a
// key with the recorded fingerprint is used. Those who need the key report that it is missing.
func (l *commitLoader) recallClusterKey(ctx context.Context) {
	view := l.store.View()
	cluster := tables.Cluster(view)
	isMissing := func() bool { return l.ClusterKeys.Get(cluster.Status.ClusterKey) == nil }
	if l.ClusterKeys == nil || ClusterKeyOf(view) == "" || !isMissing() {
		return
	}
	commits := []string{cluster.Status.Head}
	for revision := range state.List[*object.Revision](view, "") {
		commits = append(commits, revision.Spec.BaseCommit())
	}
	for _, hash := range commits {
		if isMissing() {
			l.readClusterKey(ctx, head{branch: cluster.Status.Branch, hash: plumbing.NewHash(hash)})
		}
	}
}

func (l *commitLoader) readClusterKey(ctx context.Context, tip head) {
	objects, err := l.repository.objects(ctx, tip, cacheOnly)
	if err != nil {
		return
	}
	if tree, err := load.Git(objects, tip.hash, l.Path); err == nil {
		if file, err := clusterkey.Read(ctx, tree); err == nil {
			l.openClusterKey(file)
		}
	}
}

// ClusterKeyOf returns the fingerprint of the cluster key that a store has recorded, or "".
func ClusterKeyOf(r state.Reader) string {
	if cluster := tables.Cluster(r); cluster != nil {
		return cluster.Status.ClusterKey
	}
	return ""
}

// recordClusterKey records the fingerprint of an activated commit's cluster key. A rollback doesn't undo this, because
// the failed commit may already have used the key.
func recordClusterKey(tx *state.Txn, fingerprint string) {
	if tables.Level(tx) >= object.SecretsLevel {
		cluster := tables.Cluster(tx).DeepCopy()
		cluster.Status.ClusterKey = fingerprint
		tx.SetStatus(cluster)
	}
}
