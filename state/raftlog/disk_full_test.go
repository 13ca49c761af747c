//go:build integration

package raftlog

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/state"
)

// smallDisk mounts a file system of 48 MB that a test can fill.
func smallDisk(t *testing.T) string {
	t.Helper()
	mount := t.TempDir()
	if err := syscall.Mount("tmpfs", mount, "tmpfs", 0, "size=48m"); err != nil {
		t.Fatalf("mount a small file system: %v", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(mount, syscall.MNT_DETACH) })
	return mount
}

// A full disk rejects writes, but loses nothing that was acknowledged (P10), does not affect reads, and needs no
// restart.
func TestFullDiskRecoversWithoutRestart(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		mount := smallDisk(t)
		dir := filepath.Join(mount, "raft")
		m := newMember(t, Config{Dir: dir, ID: "s1", Bootstrap: true})
		m.awaitLeadership(t)
		if err := m.create("before", 1000); err != nil {
			t.Fatal(err)
		}
		fillDisk(t, filepath.Join(mount, "ballast"))
		acked := []string{"before"}
		var refused error
		for i := 0; refused == nil && i < 1000; i++ {
			name := fmt.Sprint("full", i)
			if refused = m.create(name, 100_000); refused == nil {
				acked = append(acked, name)
			}
		}
		if refused == nil {
			t.Fatal("a full disk took 100 MB")
		}
		if _, ok := state.Get[*corev1.ConfigMap](m.store.View(), state.Key{Namespace: "default", Name: "before"}); !ok {
			t.Error("a read failed while the disk was full")
		}
		if err := os.Remove(filepath.Join(mount, "ballast")); err != nil {
			t.Fatal(err)
		}
		m.awaitWritable(t, "after")
		if m.Err() != nil {
			t.Fatalf("a full disk stopped the server: %v", m.Err())
		}
		mustHave(t, m.store, append(acked, "after"))
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
		again := newMember(t, Config{Dir: dir, ID: "s1", Bootstrap: true})
		again.awaitLeadership(t)
		mustHave(t, again.store, append(acked, "after"))
	})
}

// awaitWritable creates an object as soon as the server accepts writes again.
func (m *member) awaitWritable(t *testing.T, name string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(m.ctx, HangTimeout)
	defer cancel()
	for ; ; time.Sleep(pollInterval) {
		if err := m.store.WaitForLeadership(ctx); err != nil {
			t.Fatalf("no writes %v after space was freed", HangTimeout)
		}
		if err := m.create(name, 1); err == nil || errors.Is(err, state.ErrConflict) {
			return
		}
	}
}

// fillDisk writes a file until the disk is full.
func fillDisk(t *testing.T, path string) {
	t.Helper()
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for block := make([]byte, 64<<10); err == nil; _, err = f.Write(block) {
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
}

// No other server can have written, so reads stay safe. As soon as there is space, the server continues (P10).
func TestFullDiskStillServesReads(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		mount := smallDisk(t)
		m := newMember(t, Config{Dir: filepath.Join(mount, "raft"), ID: "s1", Bootstrap: true})
		m.awaitLeadership(t)
		acked := m.write(t, "before", 5)
		if problem := m.DiskProblem(); problem != "" {
			t.Fatalf("problem before the disk is full: %s", problem)
		}
		fillDisk(t, filepath.Join(mount, "ballast"))
		endReads := m.keepReading(t)
		for i, err := 0, error(nil); err == nil; i++ {
			name := fmt.Sprint("full", i)
			if err = m.create(name, 100_000); err == nil {
				acked = append(acked, name)
			}
		}
		index, err := m.ReadIndex(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := m.store.WaitIndex(t.Context(), index); err != nil {
			t.Fatal(err)
		}
		endReads()
		mustHave(t, m.store, acked)
		problem := m.DiskProblem()
		if !strings.Contains(problem, mount) || !strings.Contains(problem, "free at least 8 MiB") {
			t.Errorf("problem = %q, want the disk and what to do", problem)
		}
		if err := os.Remove(filepath.Join(mount, "ballast")); err != nil {
			t.Fatal(err)
		}
		m.awaitLeadership(t)
		acked = append(acked, m.write(t, "after", 5)...)
		mustHave(t, m.store, acked)
		if problem := m.DiskProblem(); problem != "" {
			t.Errorf("problem after there is space again: %s", problem)
		}
	})
}

// keepReading reads in a loop until the returned function is called. Every read must succeed.
func (m *member) keepReading(t *testing.T) (end func()) {
	ctx, cancel := context.WithCancel(t.Context())
	failed := make(chan error, 1)
	go func() {
		var err error
		for ctx.Err() == nil && err == nil {
			_, err = m.ReadIndex(context.WithoutCancel(ctx))
		}
		failed <- err
	}()
	return func() {
		cancel()
		if err := <-failed; err != nil {
			t.Errorf("a read failed: %v", err)
		}
	}
}

// When the leader's disk is full, another server is elected, the old leader still serves reads, and it follows again by
// itself once there is space (P10).
func TestFullDiskLeaderIsReplaced(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		network, mount := newNetwork(t), smallDisk(t)
		full := newMember(t, Config{
			Dir:             filepath.Join(mount, "raft"),
			ID:              "s1",
			Bootstrap:       true,
			Streams:         network.join(t, "s1"),
			ElectionTimeout: testElectionTimeout,
		})
		full.awaitLeadership(t)
		members := []*member{full}
		for _, id := range []string{"s2", "s3"} {
			m := network.start(t, id)
			members = append(members, m)
			if err := full.AddVoter(t.Context(), id, m.address()); err != nil {
				t.Fatal(err)
			}
		}
		awaitReplication(t, full, members...)
		acked := full.write(t, "before", 5)
		fillDisk(t, filepath.Join(mount, "ballast"))
		var refused error
		for i := 0; refused == nil && i < 1000; i++ {
			name := fmt.Sprint("full", i)
			if refused = full.create(name, 100_000); refused == nil {
				acked = append(acked, name)
			}
		}
		if !errors.Is(refused, state.ErrOutcomeUnknown) && !errors.Is(refused, state.ErrNotLeader) {
			t.Fatalf("a write to a full disk ended with %v", refused)
		}
		next := awaitLeader(t, members[1:]...)
		acked = append(acked, next.write(t, "meanwhile", 50)...)
		mustHave(t, full.store, acked[:5]) // it still serves reads
		mustAgree(t, next, acked, members[2])
		if term := full.raft.CurrentTerm(); !full.cannotPersistTerm(term+1) || full.cannotPersistTerm(term) {
			t.Error("cannotPersistTerm must be true for a new term and false for the current one")
		}
		if full.Err() != nil {
			t.Fatalf("a full disk stopped the server: %v", full.Err())
		}
		if err := os.Remove(filepath.Join(mount, "ballast")); err != nil {
			t.Fatal(err)
		}
		leader := awaitLeader(t, members...)
		mustAgree(t, leader, acked, members...)
	})
}

// If a failed snapshot kept its space, a full disk would stay full, whatever the user deletes.
func TestSnapshotFailureFreesSpace(t *testing.T) {
	t.Parallel()
	for name, at := range map[string]string{
		"disk full during the write": "before write a snapshot",
		"disk full after the write":  "before finish a snapshot",
	} {
		RunInVirtualTime(t, name, func(t *testing.T) {
			mount := smallDisk(t)
			cfg := Config{Dir: filepath.Join(mount, "raft"), ID: "s1", Bootstrap: true}
			cfg.SetFailpoints(func(point string) error {
				if point != at {
					return nil
				}
				ballast := filepath.Join(mount, "ballast")
				fillDisk(t, ballast)
				info, err := os.Stat(ballast)
				if err != nil || at == "before finish a snapshot" {
					return err
				}
				return os.Truncate(ballast, info.Size()-1<<20) // leaves space for a part of the snapshot
			})
			m := newMember(t, cfg)
			m.awaitLeadership(t)
			for i := range 30 {
				if err := m.create(fmt.Sprint("cm", i), 100_000); err != nil {
					t.Fatal(err)
				}
			}
			before := freeSpace(t, mount)
			if err := m.raft.Snapshot().Error(); err == nil {
				t.Fatal("a snapshot was taken on a full disk")
			}
			if err := os.Remove(filepath.Join(mount, "ballast")); err != nil {
				t.Fatal(err)
			}
			if after := freeSpace(t, mount); after != before {
				t.Errorf("%d bytes are free, want %d as before", after, before)
			}
		})
	}
}

// freeSpace returns the free space of a file system in bytes.
func freeSpace(t *testing.T, path string) uint64 {
	t.Helper()
	var stat syscall.Statfs_t
	if err := syscall.Statfs(path, &stat); err != nil {
		t.Fatal(err)
	}
	return stat.Bavail * uint64(stat.Bsize)
}
