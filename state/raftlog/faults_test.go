package raftlog

import (
	"bytes"
	"context"
	"errors"
	"io"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// member is a server whose internals the tests can reach.
type member struct {
	*Log
	store      *state.Store
	ownStreams *Streams
	cfg        Config
	shutDown   func()     // stops the server, as the end of its process would
	leadResult chan error // the result of RunLeader
	causes     chan error // why each term's tasks ended
	ctx        context.Context
}

func newStore() *state.Store { return state.New(statetest.Schema(), time.Now) }

func newMember(t testing.TB, cfg Config) *member {
	t.Helper()
	if cfg.Store == nil {
		cfg.Store = newStore()
	}
	log, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	m := &member{
		Log:        log,
		store:      cfg.Store,
		ownStreams: cfg.Streams,
		cfg:        cfg,
		leadResult: make(chan error, 1),
		causes:     make(chan error, 100),
		ctx:        ctx,
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		m.leadResult <- log.RunLeader(ctx, func(ctx context.Context) error {
			err := m.store.Commit(ctx, log)
			m.causes <- context.Cause(ctx)
			return err
		})
	}()
	m.shutDown = sync.OnceFunc(func() {
		cancel()
		<-ended
		_ = log.Close()
	})
	t.Cleanup(m.shutDown)
	return m
}

func (m *member) address() string { return m.ownStreams.address.String() }

func (m *member) create(name string, size int) error {
	ctx, cancel := context.WithTimeout(m.ctx, HangTimeout)
	defer cancel()
	_, err := m.store.Update(ctx, func(tx *state.Txn) error {
		tx.Create(&corev1.ConfigMap{
			ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name},
			Data:       map[string]string{"v": statetest.Filler(size)},
		})
		return nil
	})
	return err
}

func (m *member) awaitLeadership(t testing.TB) {
	t.Helper()
	ctx, cancel := context.WithTimeout(m.ctx, HangTimeout)
	defer cancel()
	if err := m.store.WaitForLeadership(ctx); err != nil {
		t.Fatal(err)
	}
}

// receive returns the next value from c. The test fails if none comes.
func receive[T any](t testing.TB, what string, c <-chan T) T {
	t.Helper()
	select {
	case v := <-c:
		return v
	case <-time.After(HangTimeout):
		t.Fatalf("%s: nothing after %v", what, HangTimeout)
		panic("unreachable")
	}
}

func TestDiskErrorStopsServer(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		m := newMember(t, Config{Dir: filepath.Join(t.TempDir(), "raft"), ID: "s1", Bootstrap: true})
		m.awaitLeadership(t)
		if err := m.disk.BoltStore.Close(); err != nil { // Every later write fails, but not because the disk is full.
			t.Fatal(err)
		}
		if err := m.create("a", 1); !errors.Is(err, state.ErrOutcomeUnknown) {
			t.Errorf("a write on a broken disk ended with %v, want ErrUnknown", err)
		}
		receive(t, "Done", m.Done())
		if err := receive(t, "Lead", m.leadResult); err == nil || !strings.Contains(err.Error(), "cannot be trusted") {
			t.Errorf("Lead ended with %v", err)
		}
		if err := m.create("b", 1); !errors.Is(err, state.ErrNotLeader) {
			t.Errorf("a later write ended with %v, want ErrNotLeader", err)
		}
		if _, err := m.ReadIndex(m.ctx); err == nil {
			t.Error("ReadIndex on a server that stopped")
		}
	})
}

func TestUnreadableEntryStopsServer(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		m := newMember(t, Config{Dir: filepath.Join(t.TempDir(), "raft"), ID: "s1", Bootstrap: true})
		m.awaitLeadership(t)
		if _, err := m.Append(m.ctx, []byte("not an entry at all")); !errors.Is(err, state.ErrOutcomeUnknown) {
			t.Errorf("Append = %v, want ErrUnknown", err)
		}
		receive(t, "Done", m.Done())
		if !strings.Contains(m.Err().Error(), "newer Mainstay") {
			t.Errorf("Err = %v", m.Err())
		}
	})
}

func mustHave(t *testing.T, s *state.Store, names []string) {
	t.Helper()
	for _, name := range names {
		if _, ok := state.Get[*corev1.ConfigMap](s.View(), state.Key{Namespace: "default", Name: name}); !ok {
			t.Errorf("%s was acknowledged and is lost", name)
		}
	}
}

func TestTransferLeavesOneWriter(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		members, _ := threeServers(t)
		if err := members[0].create("a", 1); err != nil {
			t.Fatal(err)
		}
		if err := members[0].TransferLeadership(t.Context(), "s2"); err != nil {
			t.Fatal(err)
		}
		members[1].awaitLeadership(t)
		mustHave(t, members[1].store, []string{"a"}) // Tasks begin with a complete state.
		// A write that races with the end of the term has an unknown outcome.
		receive(t, "end of the old leader's tasks", members[0].causes)
		if err := members[0].create("b", 1); !errors.Is(err, state.ErrNotLeader) {
			t.Errorf("the old leader wrote: %v", err)
		}
		if err := members[1].create("b", 1); err != nil {
			t.Error(err)
		}
		index, err := members[1].ReadIndex(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := members[2].store.WaitIndex(t.Context(), index); err != nil {
			t.Fatal(err)
		}
		mustHave(t, members[2].store, []string{"a", "b"})
		if id, _ := members[2].Leader(); id != "s2" {
			t.Errorf("leader = %q, want s2", id)
		}
	})
}

func TestLeaderTasksStopOnQuorumLoss(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		members, _ := threeServers(t)
		for _, m := range members[1:] {
			if err := m.Close(); err != nil {
				t.Fatal(err)
			}
		}
		if cause := receive(t, "end of the leader's tasks", members[0].causes); !errors.Is(cause, ErrLeadershipLost) {
			t.Errorf("cause = %v, want ErrLeadershipLost", cause)
		}
		if err := members[0].create("b", 1); !errors.Is(err, state.ErrNotLeader) {
			t.Errorf("a leader without a quorum wrote: %v", err)
		}
	})
}

func TestLeaderTasksAreRetriedOnSingleServer(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		log, err := Open(Config{
			Dir:       filepath.Join(t.TempDir(), "raft"),
			ID:        "s1",
			Bootstrap: true,
			Store:     newStore(),
		})
		if err != nil {
			t.Fatal(err)
		}
		defer log.Close()
		ctx, cancel := context.WithCancel(t.Context())
		calls, running := 0, 0
		err = log.RunLeader(ctx, func(context.Context) error {
			if running++; running > 1 {
				t.Error("the leader's tasks run twice concurrently")
			}
			defer func() { running-- }()
			if calls++; calls == 3 {
				cancel()
			}
			return errors.New("broken part")
		})
		if calls != 3 || !errors.Is(err, context.Canceled) {
			t.Errorf("%d calls, Lead = %v, want 3 and the context's error", calls, err)
		}
	})
}

// Some entries belong to raft, such as barriers, and the store never sees them. A reader must not wait for one of
// those.
func TestReadIndexSkipsRaftEntries(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		m := newMember(t, Config{Dir: filepath.Join(t.TempDir(), "raft"), ID: "s1", Bootstrap: true})
		m.awaitLeadership(t)
		if err := m.create("a", 1); err != nil {
			t.Fatal(err)
		}
		if err := m.raft.Barrier(0).Error(); err != nil {
			t.Fatal(err)
		}
		index, err := m.ReadIndex(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), HangTimeout)
		defer cancel()
		snap, err := m.store.WaitIndex(ctx, index)
		if err != nil {
			t.Fatal(err)
		}
		if state.Len[*corev1.ConfigMap](snap) != 1 {
			t.Error("the state at ReadIndex lacks an acknowledged write")
		}
	})
}

// A snapshot in an unknown format is not corrupt. It must not be quarantined, and an older snapshot would not help.
func TestSnapshotInUnknownFormatStopsServer(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		m := newMember(t, Config{Dir: filepath.Join(t.TempDir(), "raft"), ID: "s1", Bootstrap: true})
		m.awaitLeadership(t)
		if err := m.raft.Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
		m.shutDown()
		older := tables.Schema()
		state.SetLevels(older, state.Levels{Known: 1, Reached: func(state.Reader) int { return 2 }})
		cfg := m.cfg
		cfg.Store = state.New(older, time.Now)
		_, err := Open(cfg)
		var broken *corruptionError
		if !errors.Is(err, state.ErrNewerFormat) || errors.As(err, &broken) {
			t.Errorf("Open = %v", err)
		}
		f := newFSM(cfg.Store, newFailure(), defaultSnapshotBytes)
		var sent bytes.Buffer
		if err := m.store.View().Persist(&sent); err != nil {
			t.Fatal(err)
		}
		if err := f.Restore(io.NopCloser(&sent)); !errors.Is(err, state.ErrNewerFormat) {
			t.Errorf("restoring the leader's snapshot: %v, want ErrNewer", err)
		}
		if err := f.failure.err(); !errors.Is(err, state.ErrNewerFormat) {
			t.Errorf("the server stops with %v, want ErrNewer", err)
		}
	})
}
