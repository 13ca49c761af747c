package recovery

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/gitsync/origin"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/internal/datadir"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/backup"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// versionGap is the minimum jump from a snapshot's version to the restored store's. No cluster makes that many
	// changes between two snapshots.
	versionGap = 1_000_000_000
)

// Restore creates the data directory of a single server from the backup in file. dataDir must be empty, missing or
// reset. The server then starts as it does in a rebuild, but keeps the CA, the tokens and the history. key
// decrypts the file and encrypts the data directory. It may be nil.
func Restore(ctx context.Context, file, dataDir string, key *agekey.Key) (*backup.Backup, error) {
	saved, err := backup.Open(file, key)
	if err != nil {
		return nil, err
	}
	if err := checkEmpty(dataDir); err != nil {
		return nil, err
	}
	release, err := datadir.Lock(dataDir)
	if err != nil {
		return nil, err
	}
	defer release()
	if err := restoreInto(ctx, saved, dataDir, key); err != nil {
		return nil, errors.Join(err, os.RemoveAll(filepath.Join(dataDir, datadir.StagingDir)))
	}
	return saved, nil
}

// checkEmpty rejects a data directory that is neither empty nor reset: a restore deletes nothing.
func checkEmpty(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("inspect the data directory: %w", err)
	}
	var found []string
	for _, e := range entries {
		if e.Name() != "lock" && e.Name() != "lost+found" {
			found = append(found, e.Name())
		}
	}
	serverEntries := StoreAndIdentity.existingEntries(dir)
	if len(found) == 0 || slices.Contains(found, datadir.ResetDir) && len(serverEntries) == 0 {
		return nil
	}
	// If a server is running on this directory, prefer Lock's error, which says so.
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == "lock" }) {
		release, err := datadir.Lock(dir)
		if err != nil {
			return err
		}
		release()
	}
	advice := "use a different --data-dir"
	if len(serverEntries) > 0 {
		advice = "run `mainstay reset --identity` first, which keeps the volumes, or " + advice
	}
	return fmt.Errorf("the data directory %s is not empty (%s): %s", dir, strings.Join(found, ", "), advice)
}

// restoreInto prepares everything in a subdirectory first, so that no server can start on a partial restore.
func restoreInto(ctx context.Context, saved *backup.Backup, dataDir string, key *agekey.Key) error {
	dir := filepath.Join(dataDir, datadir.StagingDir)
	_, err := pki.Dir{Path: filepath.Join(dir, "pki"), Key: key}.Install(saved.CA.Cert, saved.CA.Key, time.Now)
	if err != nil {
		return err
	}
	if err := restoreStore(ctx, saved.Snapshot, filepath.Join(dir, "raft"), key); err != nil {
		return err
	}
	self := datadir.Server{Name: datadir.UnnamedServer, Restored: key == nil, RestoredEncrypted: key != nil}
	if err := self.Save(dir); err != nil {
		return err
	}
	for _, name := range []string{"pki", "raft"} {
		if err := atomicfile.SyncDir(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	// Move the store last: its presence marks this as a server's directory.
	for _, name := range []string{"pki", datadir.ServerFile, "raft"} {
		if err := os.Rename(filepath.Join(dir, name), filepath.Join(dataDir, name)); err != nil {
			return fmt.Errorf("move %s into place: %w", name, err)
		}
	}
	if err := os.Remove(dir); err != nil {
		return fmt.Errorf("remove the restore's staging directory: %w", err)
	}
	return atomicfile.SyncDir(dataDir)
}

// restoreStore creates, in dir, a single-server log that starts from snap.
func restoreStore(ctx context.Context, snap *state.Snapshot, dir string, key *agekey.Key) error {
	store := state.New(tables.Schema(), time.Now)
	raft, err := raftlog.Open(raftlog.Config{
		Dir:       dir,
		ID:        datadir.UnnamedServer,
		Key:       key,
		Bootstrap: true,
		Store:     store,
	})
	if err != nil {
		return err
	}
	err = leadOnce(ctx, raft, func(term context.Context) error { return seedStore(term, raft, store, snap) })
	if err := errors.Join(err, raft.Close()); err != nil {
		return fmt.Errorf("restore the store: %w", err)
	}
	return nil
}

// seedStore writes snap to the log, and turns it into the initial state of a new store.
func seedStore(ctx context.Context, raft *raftlog.Log, store *state.Store, snap *state.Snapshot) error {
	now := time.Now()
	if err := raft.Restore(ctx, snap.WithVersion(firstVersion(snap.Version, now))); err != nil {
		return err
	}
	return writeOnce(ctx, raft, store, func(tx *state.Txn) error { return dropObservedState(tx, now) })
}

// firstVersion returns the version at which a restored store begins. The version must be higher than any that a client
// has seen, in the original store or in another restored store. Otherwise a client could resume a watch from a version
// that now means something else. The time in microseconds is high enough, because no store sustains one change per
// microsecond. versionGap helps if the clock is behind.
func firstVersion(saved state.Version, now time.Time) state.Version {
	return max(saved+versionGap, state.Version(max(0, now.UnixMicro())))
}

// dropObservedState removes the parts of a snapshot for which the nodes and the repository are authoritative. It keeps
// declared objects, because plans are compared with them. It deletes derived objects: controllers recreate them, and
// adopt the Pods that nodes report.
func dropObservedState(tx *state.Txn, now time.Time) error {
	for _, kind := range object.StoredKinds() {
		for _, obj := range slices.Collect(state.ListKind(tx, kind, "")) {
			node, isNode := obj.(*corev1.Node)
			volume, isVolume := obj.(*corev1.PersistentVolume)
			_, isBackup := obj.(*object.Backup)
			switch {
			case isDerived(obj):
				tx.Delete(obj)
			case isNode:
				markNodeAwaited(tx, node, now)
			case isVolume:
				volumes.ResetClaim(tx, volume)
			case isBackup: // the claim may have got new data and backups since
				volumes.ClearDiscarded(tx, state.KeyOf(obj))
			case kind.Declarable && !kind.Singleton:
				bumpGeneration(tx, obj)
			}
		}
	}
	origin.RenameRestoredBranch(tx)
	return resetCluster(tx, now)
}

// markNodeAwaited marks a node as not joined until the node reports its Pods.
func markNodeAwaited(tx *state.Txn, node *corev1.Node, now time.Time) {
	awaited := node.DeepCopy()
	delete(awaited.Annotations, object.MachineAnnotation) // the machine may have been replaced since
	awaited.Status.Conditions = []corev1.NodeCondition{{
		Type:               object.NodeRestored,
		Status:             corev1.ConditionTrue,
		Reason:             "SnapshotRestored",
		LastTransitionTime: metav1.NewTime(now.Truncate(time.Second)),
		Message:            "restored from a snapshot; the agent has not connected yet",
	}}
	tx.Update(awaited)
	tx.SetStatus(awaited)
}

// bumpGeneration increments an object's generation, so that the status counts as out of date until the controller has
// reconciled the object. Otherwise a Deployment without its ReplicaSets would seem complete, and the garbage collector
// would delete its Pods.
func bumpGeneration(tx *state.Txn, obj object.Object) {
	if obj.GetGeneration() == 0 {
		return // this kind has no observed generation
	}
	updated := obj.DeepCopyObject().(object.Object)
	updated.SetGeneration(obj.GetGeneration() + 1)
	tx.Delete(obj)
	tx.Create(updated)
}

// isDerived reports whether an object can be recreated from other objects or from nodes' reports. Claims and a
// StatefulSet's earlier templates cannot: they exist only in the store.
func isDerived(obj object.Object) bool {
	switch obj.(type) {
	case *corev1.Pod, *discoveryv1.EndpointSlice, *object.Server, *object.VolumeTask:
		return true
	case *corev1.PersistentVolumeClaim, *appsv1.ControllerRevision:
		return false
	}
	return metav1.GetControllerOf(obj) != nil
}

// resetCluster recreates the Cluster as it is in a new store: no revision is active, and no node has reported yet.
func resetCluster(tx *state.Txn, now time.Time) error {
	old := tables.Cluster(tx)
	if old == nil {
		return errors.New("the snapshot contains no cluster")
	}
	cluster := old.DeepCopy()
	cluster.UID = ""
	cluster.CreationTimestamp = metav1.Time{}
	cluster.ResourceVersion = "" // as if new, so that the nodes' Pods can be adopted
	cluster.Status.Store = string(uuid.NewUUID())
	cluster.Status.Revision = ""
	cluster.Status.Conditions = []metav1.Condition{{
		Type:               object.Recovering,
		Status:             metav1.ConditionTrue,
		Reason:             "SnapshotRestored",
		LastTransitionTime: metav1.NewTime(now.Truncate(time.Second)),
		Message:            "restored from a snapshot; waiting for nodes to report their Pods",
	}}
	tx.Delete(old)
	tx.Create(cluster)
	return nil
}
