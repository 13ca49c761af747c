package clusterbackup

import (
	"context"
	"log/slog"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/semaphore"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	controller "github.com/mainstay-cluster/mainstay/controllers/backup"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/restic/restictest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func newStore(t *testing.T, id, target string) *state.Store {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	cluster.Spec.Backups = &object.BackupsSpec{Repository: target, Keep: &object.BackupRetention{Last: 1}}
	cluster.Status.Store, cluster.Status.Level = id, object.Level
	return statetest.New(t, cluster)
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
		turn:     semaphore.NewWeighted(1),
	}
}

// stuckRestic cannot be killed, like a process on a hard NFS mount whose server is off.
type stuckRestic struct {
	restictest.Simulator
	released <-chan struct{}
	started  atomic.Int32
}

func (s *stuckRestic) Run(cmd *exec.Cmd) error {
	s.started.Add(1)
	<-s.released
	return s.Simulator.Run(cmd)
}

// withStuckTarget runs a test whose target hangs until release is called. stop ends the leader's term.
func withStuckTarget(t *testing.T, test func(store *state.Store, restic *stuckRestic, release, stop func())) {
	target, cfg := t.TempDir(), newConfig(t)
	synctest.Test(t, func(t *testing.T) {
		released, release := context.WithCancel(t.Context())
		store, restic := newStore(t, "s", target), &stuckRestic{released: released.Done()}
		cfg.Simulator = restic
		term, endTerm := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			log := slog.New(slog.DiscardHandler)
			_ = Operator(store, cfg, log).Run(term, store, log)
		}()
		test(store, restic, release, func() {
			endTerm()
			select {
			case <-ended:
			case <-time.After(time.Minute):
				t.Error("the term does not end")
			}
		})
		release()
		time.Sleep(time.Minute)
	})
}

func TestP13RunEndsAtItsDeadlineEvenIfResticCannotBeKilled(t *testing.T) {
	withStuckTarget(t, func(store *state.Store, restic *stuckRestic, release, stop func()) {
		defer stop()
		time.Sleep(runTimeout + time.Minute)
		if runs := statusOf(store).Backup; !strings.Contains(runs.Error, "check the target") {
			t.Errorf("after the deadline, the runs are %+v", runs)
		}
		time.Sleep(5 * runTimeout)
		if n := restic.started.Load(); n != 1 {
			t.Errorf("%d processes hang, want 1", n)
		}
		release()
		time.Sleep(24 * time.Hour)
		if runs := statusOf(store).Backup; runs.Error != "" || runs.Snapshot == nil {
			t.Errorf("after the target is back, the runs are %+v", runs)
		}
	})
}

func TestTargetThatHangsDoesNotHoldUpTheEndOfATerm(t *testing.T) {
	withStuckTarget(t, func(_ *state.Store, _ *stuckRestic, _, stop func()) {
		time.Sleep(time.Minute)
		stop()
	})
}
