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

	"github.com/mainstay-cluster/mainstay/durable"
	"github.com/mainstay-cluster/mainstay/gitsync/origin"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/server/backup"
	"github.com/mainstay-cluster/mainstay/server/datadir"
	"github.com/mainstay-cluster/mainstay/server/pki"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/state/volumes"
)

const (
	// unfinished is the subdirectory in which a restored data directory is prepared.
	unfinished = "restoring"
	// versionGap is the minimum jump from a snapshot's version to the restored store's. No cluster makes that many
	// changes between two snapshots.
	versionGap = 1_000_000_000
)

// Restore makes the data directory of a single server from the backup in file. dataDir must be empty or missing. The
// server then starts like one that is rebuilt from its repository, but keeps the CA, the tokens and the history.
func Restore(ctx context.Context, file, dataDir string) (*backup.Backup, error) {
	saved, err := backup.Open(file)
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
	if err := restoreInto(ctx, saved, dataDir); err != nil {
		return nil, errors.Join(err, os.RemoveAll(filepath.Join(dataDir, unfinished)))
	}
	return saved, nil
}

// checkEmpty refuses a data directory that is not empty: a restore deletes nothing.
func checkEmpty(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("look at the data directory: %w", err)
	}
	var found []string
	for _, e := range entries {
		if e.Name() != "lock" && e.Name() != "lost+found" {
			found = append(found, e.Name())
		}
	}
	if len(found) == 0 {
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
	return fmt.Errorf("the data directory %s is not empty (%s): "+
		"move it away, or give another --data-dir", dir, strings.Join(found, ", "))
}

// restoreInto prepares everything in a subdirectory first, so that no server can start on a partial restore.
func restoreInto(ctx context.Context, saved *backup.Backup, dataDir string) error {
	dir := filepath.Join(dataDir, unfinished)
	_, err := pki.Install(filepath.Join(dir, "pki"), saved.Authority.Cert, saved.Authority.Key, time.Now)
	if err != nil {
		return err
	}
	if err := restoreStore(ctx, saved.Snapshot, filepath.Join(dir, "raft")); err != nil {
		return err
	}
	if err := (datadir.Server{Name: datadir.UnnamedServer, Restored: true}).Save(dir); err != nil {
		return err
	}
	for _, name := range []string{"pki", "raft"} {
		if err := durable.SyncDir(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	// Move the store last: its presence marks this as a server's directory.
	for _, name := range []string{"pki", datadir.ServerFile, "raft"} {
		if err := os.Rename(filepath.Join(dir, name), filepath.Join(dataDir, name)); err != nil {
			return fmt.Errorf("put %s in its place: %w", name, err)
		}
	}
	if err := os.Remove(dir); err != nil {
		return fmt.Errorf("remove what is left of the restore: %w", err)
	}
	return durable.SyncDir(dataDir)
}

// restoreStore creates, in dir, a single-server log that starts from snap.
func restoreStore(ctx context.Context, snap *state.Snapshot, dir string) error {
	store := state.New(tables.Schema(), time.Now)
	raft, err := raftlog.Open(raftlog.Config{
		Dir:       dir,
		ID:        datadir.UnnamedServer,
		Bootstrap: true,
		Store:     store,
	})
	if err != nil {
		return err
	}
	err = leadOnce(ctx, raft, func(term context.Context) error { return begin(term, raft, store, snap) })
	if err := errors.Join(err, raft.Close()); err != nil {
		return fmt.Errorf("restore the store: %w", err)
	}
	return nil
}

// begin writes snap to the log, and turns it into the initial state of a new store.
func begin(ctx context.Context, raft *raftlog.Log, store *state.Store, snap *state.Snapshot) error {
	now := time.Now()
	if err := raft.Restore(ctx, snap.Advanced(firstVersion(snap.Version, now))); err != nil {
		return err
	}
	return writeOnce(ctx, raft, store, func(tx *state.Txn) error { return forget(tx, now) })
}

// firstVersion returns the version at which a restored store begins. It must be higher than any version that a client
// has seen, from the original store or from another restored one: otherwise a client could go on watching from a
// version that now means something else. The time in microseconds is high enough, because no store makes a version each
// microsecond for long. versionGap helps if the clock is behind.
func firstVersion(saved state.Version, now time.Time) state.Version {
	return max(saved+versionGap, state.Version(max(0, now.UnixMicro())))
}

// forget removes the parts of a snapshot that the nodes and the repository know better. It keeps declared objects,
// because plans are compared with them. It deletes derived objects: controllers recreate them, and adopt the Pods that
// nodes report.
func forget(tx *state.Txn, now time.Time) error {
	for _, kind := range object.Stored() {
		for _, obj := range slices.Collect(state.ListKind(tx, kind, "")) {
			node, isNode := obj.(*corev1.Node)
			volume, isVolume := obj.(*corev1.PersistentVolume)
			switch {
			case derived(obj):
				tx.Delete(obj)
			case isNode:
				awaitNode(tx, node, now)
			case isVolume:
				volumes.Unclaim(tx, volume)
			case kind.Declarable && !kind.Singleton:
				renewGeneration(tx, obj)
			}
		}
	}
	origin.SetAside(tx)
	return renew(tx, now)
}

// awaitNode marks a node as not joined until it reports what it runs.
func awaitNode(tx *state.Txn, node *corev1.Node, now time.Time) {
	awaited := node.DeepCopy()
	delete(awaited.Annotations, object.MachineAnnotation) // the machine may have been replaced since
	awaited.Status.Conditions = []corev1.NodeCondition{{
		Type:               object.Restored,
		Status:             corev1.ConditionTrue,
		Reason:             "SnapshotRestored",
		LastTransitionTime: metav1.NewTime(now.Truncate(time.Second)),
		Message:            "known from a snapshot; its agent has not come yet",
	}}
	tx.Update(awaited)
	tx.SetStatus(awaited)
}

// renewGeneration makes an object's status out of date until its controller has looked at it. Otherwise a Deployment
// without its ReplicaSets would seem complete, and the garbage collector would delete its Pods.
func renewGeneration(tx *state.Txn, obj object.Object) {
	if obj.GetGeneration() == 0 {
		return // this kind has no observed generation
	}
	renewed := obj.DeepCopyObject().(object.Object)
	renewed.SetGeneration(obj.GetGeneration() + 1)
	tx.Delete(obj)
	tx.Create(renewed)
}

// derived reports whether an object can be recreated from other objects or from nodes' reports. Claims and a
// StatefulSet's earlier templates cannot: they exist only in the store.
func derived(obj object.Object) bool {
	switch obj.(type) {
	case *corev1.Pod, *discoveryv1.EndpointSlice, *object.Server:
		return true
	case *corev1.PersistentVolumeClaim, *appsv1.ControllerRevision:
		return false
	}
	return metav1.GetControllerOf(obj) != nil
}

// renew recreates the Cluster as if the store were new and had yet to read the repository and hear from its nodes.
func renew(tx *state.Txn, now time.Time) error {
	old := tables.Cluster(tx)
	if old == nil {
		return errors.New("the snapshot holds no cluster")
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
		Message:            "restored from a snapshot; waiting for nodes to report what they run",
	}}
	tx.Delete(old)
	tx.Create(cluster)
	return nil
}
