//go:build integration

package clusterbackup

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	controller "github.com/mainstay-cluster/mainstay/controllers/backup"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/s3test"
)

func newStore(t *testing.T, id, target string) *state.Store {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	cluster.Spec.Backups = &object.BackupsSpec{Repository: target, Keep: &object.BackupRetention{Last: 1}}
	cluster.Status.Store, cluster.Status.Level = id, object.Level
	return statetest.New(t, cluster)
}

// performAt performs the run that is due at a given time, and returns the status after it.
func performAt(t *testing.T, store *state.Store, cfg Config, now time.Time) object.BackupStatus {
	t.Helper()
	var due *run
	statetest.Update(t, store, func(tx *state.Txn) { due, _ = cfg.nextRun(tx, now) })
	if due == nil {
		t.Fatalf("nothing is due: %+v", statusOf(store))
	}
	if err := due.perform(t.Context(), store.View()); err != nil {
		t.Fatalf("%s: %v", due.taskType, err)
	}
	statetest.Update(t, store, func(tx *state.Txn) { due.record(tx, "", now) })
	return statusOf(store)
}

func statusOf(store *state.Store) object.BackupStatus {
	backup, _ := state.Get[*object.Backup](store.View(), controller.ClusterKey)
	return backup.Status
}

func newConfig(t *testing.T) Config {
	key, _, err := agekey.Generate()
	if err != nil {
		t.Fatal(err)
	}
	return Config{
		DataDir:  t.TempDir(),
		Key:      key,
		ExportCA: func() (cert, key []byte, err error) { return []byte("cert"), []byte("key"), nil },
		Password: func(*object.Cluster, string) (string, error) { return "password", nil },
	}
}

func TestRebuiltClusterPrunesOnlyItsOwnSnapshots(t *testing.T) {
	target, cfg := t.TempDir(), newConfig(t)
	monday := time.Date(2030, 1, 7, 12, 0, 0, 0, time.UTC)
	old := performAt(t, newStore(t, "old", target), cfg, monday).Backup.Snapshot

	rebuilt := newStore(t, "rebuilt", target)
	var status object.BackupStatus
	for range 2 { // a backup, and pruning
		performAt(t, rebuilt, cfg, monday)
	}
	for range 3 { // the same, and verifying
		status = performAt(t, rebuilt, cfg, monday.AddDate(0, 0, 7))
	}
	listed, verified := status.Snapshots, status.Verify.Snapshot
	if len(listed) != 2 || listed[1].ID != old.ID || verified == nil || verified.ID != listed[0].ID {
		t.Errorf("snapshots %+v, verified %+v; want the newest and %s", listed, verified, old.ID)
	}
	if left, _ := os.ReadDir(cfg.DataDir); len(left) != 1 || left[0].Name() != cacheDir {
		t.Errorf("the data directory holds %v", left)
	}
}

func TestMissingTargetIsAnError(t *testing.T) {
	target := filepath.Join(t.TempDir(), "unmounted")
	store := newStore(t, "s", target)
	if _, err := runIfDue(t.Context(), store, newConfig(t), slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	if runs := statusOf(store).Backup; runs.Failures != 1 || !strings.Contains(runs.Error, "does not exist") {
		t.Errorf("runs %+v", runs)
	}
}

func TestAppendOnlyTargetKeepsAllSnapshots(t *testing.T) {
	s3 := s3test.Start(t, "127.0.0.1:0")
	s3.DenyDeletes()
	store, cfg := newStore(t, "s", s3.Target()), newConfig(t)
	statetest.Update(t, store, func(tx *state.Txn) {
		cluster := tables.Cluster(tx).DeepCopy()
		cluster.Spec.Backups.SecretRef = &corev1.SecretReference{Namespace: "default", Name: "s3"}
		tx.Update(cluster)
		meta := metav1.ObjectMeta{Namespace: "default", Name: "s3"}
		tx.Create(&corev1.Secret{ObjectMeta: meta, Data: s3test.Credentials()})
	})
	var status object.BackupStatus
	for _, day := range []int{7, 7, 8, 8} { // a backup and a pruning on each
		status = performAt(t, store, cfg, time.Date(2030, 1, day, 12, 0, 0, 0, time.UTC))
	}
	if len(status.Snapshots) != 2 || status.Snapshots[1].Bytes == 0 || status.Prune.Skipped == "" {
		t.Errorf("status %+v, want two snapshots with sizes, and skipped pruning", status)
	}
}
