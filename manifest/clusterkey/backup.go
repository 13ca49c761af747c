package clusterkey

import (
	"encoding/hex"
	"errors"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// BackupPassword returns the password of the restic repository at an object.RepositoryPath. It must never change.
func (k *Key) BackupPassword(path string) string {
	return hex.EncodeToString(k.Derive(object.BackupPurpose, path))
}

// ErrNotRead is returned by Ring.BackupPassword.
var ErrNotRead = errors.New("the leader has not read the cluster key: check its access to the repository")

// BackupPassword is Key.BackupPassword with a cluster's current key. r may be nil.
func (r *Ring) BackupPassword(cluster *object.Cluster, path string) (string, error) {
	if cluster.Status.ClusterKey == "" {
		return "", errors.New("the repository has no cluster key: run `mainstay key create`, and commit " + Path)
	}
	if r == nil || r.Get(cluster.Status.ClusterKey) == nil {
		return "", ErrNotRead
	}
	return r.Get(cluster.Status.ClusterKey).BackupPassword(path), nil
}
