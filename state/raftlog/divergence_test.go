package raftlog

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// divergedCluster starts three servers and cuts off the third one while it is the leader. Its log then ends with an
// entry that nobody acknowledged, while the other two have continued without it. back reconnects it. From then on, at
// is called at its failpoints.
func divergedCluster(
	t *testing.T, at func(point string) error,
) (members []*member, network *testNetwork, acked []string, back func()) {
	t.Helper()
	members, network = threeServers(t)
	old, isBack := members[2], make(chan struct{})
	old.shutDown()
	old.cfg.SetFailpoints(func(point string) error {
		select {
		case <-isBack:
			return at(point)
		default:
			return nil
		}
	})
	old = network.restart(t, old)
	members[2] = old
	acked = members[0].write(t, "before", 5)
	mustAgree(t, members[0], acked, members...)
	if err := members[0].TransferLeadership(t.Context(), "s3"); err != nil {
		t.Fatal(err)
	}
	old.awaitLeadership(t)
	// The next entry is the one that gets lost. Make it the last one in a message to a server that needs the whole log.
	for (old.LastIndex()+1)%maxAppendEntries != 0 {
		acked = append(acked, old.write(t, fmt.Sprint("more", len(acked), "-"), 1)...)
	}
	if err := old.raft.Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	network.isolate(old.address())
	if err := old.create("lost", 1); err == nil {
		t.Fatal("a leader without a majority acknowledged a write")
	}
	acked = append(acked, awaitLeader(t, members[:2]...).write(t, "meanwhile", 40)...)
	return members, network, acked, func() {
		close(isBack)
		network.heal()
	}
}

// clusterAfterInstallSnapshot is like divergedCluster, but reconnects the third server immediately, and the leader has
// to send it a snapshot.
func clusterAfterInstallSnapshot(
	t *testing.T, at func(point string) error,
) (members []*member, network *testNetwork, acked []string) {
	t.Helper()
	members, network, acked, back := divergedCluster(t, at)
	leader := awaitLeader(t, members[:2]...)
	if err := leader.ShortenTrailingLogs(); err != nil {
		t.Fatal(err)
	}
	if err := leader.raft.Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	back()
	return members, network, acked
}

// When the disk turns out to be full, the entries to be replaced are already removed. The server must wait for space,
// because after an error raft would never follow again.
func TestFullDiskDelaysLogTruncation(t *testing.T) {
	t.Parallel()
	for _, doing := range []string{opCompact, "append"} {
		RunInVirtualTime(t, doing, func(t *testing.T) {
			var refused atomic.Int64
			members, _, acked, back := divergedCluster(t, func(point string) error {
				if strings.HasPrefix(point, "before "+doing) && refused.Add(1) <= 2 {
					return syscall.ENOSPC
				}
				return nil
			})
			back()
			mustAgree(t, awaitLeader(t, members...), acked, members...)
			if refused.Load() < 2 {
				t.Error("its disk was never full")
			}
		})
	}
}

// A server that gets a snapshot must remove its old log. If an unacknowledged entry stayed there, before a gap, the
// server would send it to new members when it is re-elected.
func TestInstallSnapshotRemovesUncommittedEntries(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		members, network, acked := clusterAfterInstallSnapshot(t, func(string) error { return nil })
		leader := awaitLeader(t, members...)
		mustAgree(t, leader, acked, members...)
		if err := leader.TransferLeadership(t.Context(), "s3"); err != nil {
			t.Fatal(err)
		}
		members[2].awaitLeadership(t)
		var mu sync.Mutex
		var seen []string // guarded by mu
		schema := tables.Schema()
		state.AddIndex(schema, state.NewIndex("seen", func(m *corev1.ConfigMap) []string {
			mu.Lock()
			defer mu.Unlock()
			seen = append(seen, m.Name)
			return nil
		}))
		fourth := newMember(t, Config{
			Dir:             filepath.Join(t.TempDir(), "raft"),
			ID:              "s4",
			Streams:         network.join(t, "s4"),
			ElectionTimeout: testElectionTimeout,
			Store:           state.New(schema, time.Now),
		})
		if err := members[2].AddVoter(t.Context(), "s4", fourth.address()); err != nil {
			t.Fatal(err)
		}
		mustAgree(t, members[2], acked, fourth)
		mu.Lock()
		defer mu.Unlock()
		if slices.Contains(seen, "lost") {
			t.Error("a new member received an entry that was never acknowledged")
		}
	})
}

func TestOpenRemovesLogReplacedBySnapshot(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		members, network, acked := clusterAfterInstallSnapshot(t, func(point string) error {
			if point == "before "+opCompact {
				return diskError()
			}
			return nil
		})
		receive(t, "the end of s3", members[2].Done())
		network.isolate(members[2].address())
		members[2].shutDown()
		members[2].cfg.SetFailpoints(nil)
		members[2] = network.restart(t, members[2])
		if first, err := members[2].disk.FirstIndex(); err != nil || first != 0 {
			t.Errorf("the log begins at %d, %v; want an empty log", first, err)
		}
		network.heal()
		mustAgree(t, awaitLeader(t, members...), acked, members...)
	})
}

// A server whose log is empty after a snapshot becomes leader, writes its first entry and is cut off. Another leader
// must then replace this entry, although the entry before it exists only in the snapshot.
func TestEntryAfterSnapshotCanBeReplaced(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		var network *testNetwork
		var alone atomic.Pointer[string] // the server at this address is cut off after its first entry
		trimmed := make(chan struct{}, 1)
		members, network, acked := clusterAfterInstallSnapshot(t, func(point string) error {
			if point == "after "+opCompact {
				wakeup.Send(trimmed)
			}
			if address := alone.Load(); address != nil && point == "after append an entry of raft's own" {
				alone.Store(nil)
				network.isolate(*address)
			}
			return nil
		})
		leader := awaitLeader(t, members...)
		mustAgree(t, leader, acked, members...)
		receive(t, "the removal of the old log", trimmed)
		if last, err := members[2].disk.LastIndex(); err != nil || last != 0 {
			t.Fatalf("the log ends at %d, %v; want an empty log", last, err)
		}
		address := members[2].address()
		alone.Store(&address)
		_ = leader.TransferLeadership(t.Context(), "s3")           // s3 is elected and cut off, so this may fail
		acked = append(acked, writeToLeader(t, members[:2], 5)...) // the old leader may still be stepping down
		if alone.Load() != nil {
			t.Fatal("s3 never led")
		}
		network.heal()
		mustAgree(t, awaitLeader(t, members...), acked, members...)
	})
}

// A leader that had no contact with a server for a while may send it a snapshot that is older than its state. Restoring
// it would undo acknowledged entries.
func TestInstallSnapshotIgnoresStaleSnapshot(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		members, _, acked := snapshotOnly(t)
		leader, s3 := members[0], members[2]
		if err := leader.raft.Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
		acked = append(acked, leader.write(t, "since", 20)...)
		// Now the log of s3 begins later than the leader's snapshot.
		if err := errors.Join(s3.raft.Snapshot().Error(), leader.raft.Barrier(0).Error()); err != nil {
			t.Fatal(err)
		}
		mustAgree(t, leader, acked, members...)
		known, err := leader.disk.snapshots.List()
		if err != nil {
			t.Fatal(err)
		}
		end, err := s3.disk.LastIndex()
		if err != nil {
			t.Fatal(err)
		}
		for later, want := range map[uint64]bool{0: true, 1: false} {
			response, err := sendSnapshot(t, leader, s3, known[0].ID, leader.raft.CurrentTerm()+later)
			if taken := err == nil && response.Success; taken != want {
				t.Errorf("sent %d terms later: %+v, %v; want success = %t", later, response, err, want)
			}
		}
		if now, err := s3.disk.LastIndex(); err != nil || now < end {
			t.Errorf("the log ends at %d, %v; want at least %d, as before", now, err, end)
		}
		acked = append(acked, leader.write(t, "after", 5)...)
		mustAgree(t, leader, acked, members...)
	})
}

// sendSnapshot makes one server send a snapshot to another, as the leader of the given term.
func sendSnapshot(t *testing.T, from, to *member, id string, term uint64) (raft.InstallSnapshotResponse, error) {
	t.Helper()
	meta, file, err := from.disk.snapshots.Open(id)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	request := &raft.InstallSnapshotRequest{
		RPCHeader:          from.header(),
		SnapshotVersion:    meta.Version,
		Term:               term,
		LastLogIndex:       meta.Index,
		LastLogTerm:        meta.Term,
		Configuration:      raft.EncodeConfiguration(meta.Configuration),
		ConfigurationIndex: meta.ConfigurationIndex,
		Size:               meta.Size,
	}
	var response raft.InstallSnapshotResponse
	address := raft.ServerAddress(to.address())
	err = from.transport.(*peerTransport).InstallSnapshot(to.member, address, request, &response, file)
	return response, err
}

// A leader may send a snapshot to a server that already has more, for example after the server has rejected entries for
// long. Raft then removes the whole log. The entries that continue from the snapshot must stay.
func TestInstallSnapshotKeepsLaterEntries(t *testing.T) {
	for name, tc := range map[string]struct {
		term, index, first uint64
		stops              bool // the server must restart, or raft would follow no leader
	}{
		"snapshot of the same log":         {term: 2, index: 10, first: 10},
		"snapshot of another, longer log":  {term: 3, index: 25},
		"snapshot of another, shorter log": {term: 3, index: 10, stops: true},
	} {
		t.Run(name, func(t *testing.T) {
			d, err := openDisk(Config{
				Dir:             filepath.Join(t.TempDir(), "raft"),
				ID:              "s1",
				Log:             slog.New(slog.DiscardHandler),
				ElectionTimeout: defaultElectionTimeout,
			}, newFailure())
			if err != nil {
				t.Fatal(err)
			}
			defer d.close()
			for index := range uint64(20) {
				if err := d.StoreLog(&raft.Log{Index: index + 1, Term: 2}); err != nil {
					t.Fatal(err)
				}
			}
			// This server's own snapshot is newer than the leader's. It was not restored, so it must not matter.
			d.snapshot(t, 2, 15)
			_, file, err := d.snapshots.Open(d.snapshot(t, tc.term, tc.index)) // as raft does to restore it
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(file.Close(), d.DeleteRange(1, 20)); err != nil {
				t.Fatal(err)
			}
			if first, err := d.FirstIndex(); err != nil || first != tc.first {
				t.Errorf("the log begins at %d, %v; want %d", first, err, tc.first)
			}
			if err := d.failure.err(); (err != nil) != tc.stops {
				t.Errorf("the server stops with %v, want that it stops: %t", err, tc.stops)
			}
		})
	}
}

// snapshot creates an empty snapshot and returns its id.
func (d *disk) snapshot(t *testing.T, term, index uint64) string {
	t.Helper()
	sink, err := d.snapshots.Create(raft.SnapshotVersionMax, index, term, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := sink.Close(); err != nil {
		t.Fatal(err)
	}
	return sink.ID()
}

// If the newest snapshot is corrupt and the log does not reach back to the older one, a server that started from the
// older one would vote without the entries in between, which it had acknowledged.
func TestOpenDoesNotFallBackToOlderSnapshot(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		members, network, acked := clusterAfterInstallSnapshot(t, func(string) error { return nil })
		mustAgree(t, awaitLeader(t, members[:2]...), acked, members...)
		members[2].shutDown()
		newest, err := members[2].disk.snapshots.List()
		if err != nil || len(newest) != 2 {
			t.Fatalf("snapshots %v, %v, want one of its own and one from the leader", newest, err)
		}
		members[2].editFiles(t, filepath.Join("snapshots", newest[0].ID, "state.bin"), flipABit)
		members[2] = network.restart(t, members[2])
		if kept, _ := filepath.Glob(filepath.Join(members[2].cfg.Dir, quarantineDir, "*", "identity")); len(kept) != 1 {
			t.Errorf("quarantined: %q, want one log", kept)
		}
		leader := awaitLeader(t, members...)
		leader.awaitMembers(t, "s1", "s2", "s3")
		mustAgree(t, leader, acked, members...)
	})
}
