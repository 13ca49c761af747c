package gitsync

import (
	"context"

	"github.com/mainstay-cluster/mainstay/gitsync/clusterkey"
	"github.com/mainstay-cluster/mainstay/gitsync/load"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// checkClusterKey sets the fingerprint of a commit's cluster key. It rejects the commit if this server cannot decrypt
// that key, or if the commit changes it without the confirming trailer.
func (f *follower) checkClusterKey(ctx context.Context, tree load.Tree, c *loadedCommit) error {
	file, err := clusterkey.Read(ctx, tree)
	if err != nil {
		return err
	}
	var key *agekey.Key
	if f.loader.Server != nil {
		key = f.loader.Server.Key
	}
	opened, problems := file.Open(key)
	f.ClusterKeys.Add(opened)
	c.problems = append(problems, file.Check(ClusterKeyOf(f.store.View()), c.message)...)
	c.clusterKey = file.Fingerprint
	return nil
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
	if tables.Level(tx) >= object.SecretsLevel && ClusterKeyOf(tx) != fingerprint {
		cluster := tables.Cluster(tx).DeepCopy()
		cluster.Status.ClusterKey = fingerprint
		tx.SetStatus(cluster)
	}
}
