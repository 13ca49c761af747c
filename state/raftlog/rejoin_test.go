package raftlog

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// restart starts a stopped member again, at the same address.
func (w *testNetwork) restart(t *testing.T, m *member) *member {
	t.Helper()
	cfg := m.cfg
	cfg.Streams = w.joinAt(t, m.id, m.address())
	return newMember(t, cfg)
}

// editFiles rewrites the files of a stopped member that match pattern.
func (m *member) editFiles(t *testing.T, pattern string, with func([]byte) []byte) {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(m.cfg.Dir, pattern))
	if err != nil || len(found) == 0 {
		t.Fatalf("no %s: %v", pattern, err)
	}
	for _, path := range found {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, with(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// awaitMembers waits until the leader knows exactly these members, all of them voters that respond.
func (m *member) awaitMembers(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	for ctx := withTimeout(t, HangTimeout); ctx.Err() == nil; time.Sleep(pollInterval) {
		servers, err := m.Servers(ctx)
		if err != nil {
			t.Fatal(err)
		}
		got = nil
		for _, s := range servers {
			name := s.ID
			if !s.Voter {
				name += " without a vote"
			}
			if !s.Reachable {
				name += " not reached"
			}
			got = append(got, name)
		}
		if slices.Sort(got); slices.Equal(got, want) {
			return
		}
	}
	t.Errorf("members = %q, want %q", got, want)
}

// P10: a server with corrupt files does not use what is left of them. It quarantines them, replicates everything from
// the other servers, and gets its vote back, without help from an operator.
func TestRejoinAfterCorruption(t *testing.T) {
	t.Parallel()
	unharmed := map[string]bool{"snapshot's index changed": true} // the log alone has everything
	for name, damage := range map[string]func(*testing.T, *member){
		"log emptied": func(t *testing.T, m *member) { m.editFiles(t, "raft.db", empty) },
		"log cut in half": func(t *testing.T, m *member) {
			m.editFiles(t, "raft.db", func(b []byte) []byte { return b[:len(b)/2] })
		},
		"log deleted": func(t *testing.T, m *member) {
			if err := os.Remove(filepath.Join(m.cfg.Dir, "raft.db")); err != nil {
				t.Fatal(err)
			}
		},
		"bits of entries flipped": func(t *testing.T, m *member) { m.editFiles(t, "raft.db", corruptFillers) },
		"snapshot corrupt": func(t *testing.T, m *member) {
			m.editFiles(t, "snapshots/*/state.bin", corruptFillers)
		},
		"snapshot's index changed": func(t *testing.T, m *member) {
			m.editFiles(t, "snapshots/*/meta.json", func(b []byte) []byte {
				return bytes.Replace(b, []byte(`"Index":`), []byte(`"Index":1`), 1)
			})
		},
	} {
		RunInVirtualTime(t, name, func(t *testing.T) {
			members, network := threeServers(t)
			members[2].shutDown()
			members[2].cfg.SnapshotBytes = 100_000
			members[2] = network.restart(t, members[2])
			acked := members[0].write(t, "before", 60)
			mustAgree(t, members[0], acked, members...)
			for ; len(snapshotsOf(t, members[2])) == 0; time.Sleep(pollInterval) {
				acked = append(acked, members[0].write(t, fmt.Sprint("more", len(acked), "-"), 20)...)
			}
			acked = append(acked, members[0].write(t, "last", 1)...) // which the snapshot does not cover
			mustAgree(t, members[0], acked, members...)
			members[2].shutDown()
			damage(t, members[2])
			acked = append(acked, members[0].write(t, "meanwhile", 20)...)
			members[2] = network.restart(t, members[2])
			members[0].awaitMembers(t, "s1", "s2", "s3")
			mustAgree(t, members[0], append(acked, members[0].write(t, "proof", 1)...), members...)
			kept, _ := filepath.Glob(filepath.Join(members[2].cfg.Dir, quarantineDir, "*", "identity"))
			if len(kept) != 1 && !unharmed[name] {
				t.Errorf("quarantined: %q, want one log", kept)
			}
			network.isolate(members[1].address()) // so that writes need the vote and the disk of s3
			members[0].write(t, "after", 5)
		})
	}
}

func empty([]byte) []byte { return nil }

func flipABit(b []byte) []byte {
	b[len(b)/2] ^= 1
	return b
}

// corruptFillers changes the content of every object that holds a Filler.
func corruptFillers(b []byte) []byte {
	return bytes.ReplaceAll(b, []byte(statetest.FillerMark), []byte("filled: "))
}

// header returns the header of requests that the member sends to others.
func (m *member) header() raft.RPCHeader {
	return raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax,
		ID:              []byte(m.member),
		Addr:            []byte(m.address()),
	}
}

func snapshotsOf(t *testing.T, m *member) []string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(m.cfg.Dir, "snapshots", "*", "meta.json"))
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(found, func(f string) bool { return strings.Contains(f, ".tmp") })
}

// The acknowledged entries are only on s1, which is down, and were on s3, which has lost its log. If s3 voted for s2,
// s2 would lead without these entries, and they would be lost.
func TestRejoiningServerDoesNotVote(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		members, network := threeServers(t)
		awaitSavedMembers(t, 3, members...)
		network.isolate(members[1].address())
		acked := members[0].write(t, "onlyOnTwo", 20)
		members[0].shutDown()
		members[2].shutDown()
		members[2].editFiles(t, "raft.db", empty)
		members[2] = network.restart(t, members[2])
		network.heal()
		if _, err := os.Stat(filepath.Join(members[2].cfg.Dir, quarantineDir)); err != nil {
			t.Fatal(err)
		}
		ask := raft.NewNetworkTransport(streamLayer{network.join(t, "s9")}, 1, time.Second, nil)
		defer ask.Close()
		to := raft.ServerAddress(members[2].address())
		var vote raft.RequestVoteResponse
		if err := ask.RequestVote(members[2].member, to, &raft.RequestVoteRequest{
			RPCHeader:    members[1].header(),
			Term:         99,
			LastLogIndex: 999,
			LastLogTerm:  98,
		}, &vote); err != nil {
			t.Fatal(err)
		}
		var preVote raft.RequestPreVoteResponse
		if err := ask.RequestPreVote(members[2].member, to, &raft.RequestPreVoteRequest{
			RPCHeader:    members[1].header(),
			Term:         99,
			LastLogIndex: 999,
			LastLogTerm:  98,
		}, &preVote); err != nil {
			t.Fatal(err)
		}
		if vote.Granted || preVote.Granted {
			t.Errorf("it gave its vote: %v, its pre-vote: %v; want neither", vote.Granted, preVote.Granted)
		}
		members[0] = network.restart(t, members[0])
		leader := awaitLeader(t, members...)
		leader.awaitMembers(t, "s1", "s2", "s3")
		mustAgree(t, leader, acked, members...)
	})
}

// The first server is started with Bootstrap every time. After it has lost its log, it must not start another cluster.
func TestBootstrapIsSkippedAfterLogLoss(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		members, network := threeServers(t)
		awaitSavedMembers(t, 3, members...)
		acked := members[0].write(t, "before", 20)
		if err := members[0].StepDown(t.Context()); err != nil {
			t.Fatal(err)
		}
		members[0].shutDown()
		members[0].editFiles(t, "raft.db", empty)
		members[0] = network.restart(t, members[0])
		leader := awaitLeader(t, members...)
		leader.awaitMembers(t, "s1", "s2", "s3")
		mustAgree(t, leader, acked, members...)
	})
}

// An emptied directory does not even say that it belonged to a server. If the server is added again under its old name,
// it is a new member for raft.
func TestRejoinWithEmptyDirectoryCreatesNewMember(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		members, network := threeServers(t)
		acked := members[0].write(t, "before", 20)
		members[2].shutDown()
		if err := os.RemoveAll(members[2].cfg.Dir); err != nil {
			t.Fatal(err)
		}
		old := members[2].member
		members[2] = network.restart(t, members[2])
		if members[2].member == old {
			t.Fatal("the empty log has the same member name as the lost one")
		}
		if err := members[0].AddVoter(t.Context(), "s3", members[2].address()); err != nil {
			t.Fatal(err)
		}
		members[0].awaitMembers(t, "s1", "s2", "s3")
		mustAgree(t, members[0], acked, members...)
	})
}

func TestRejoinRequiresQuorumOfOthers(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		network := newNetwork(t)
		first := network.start(t, "s1")
		first.awaitLeadership(t)
		second := network.start(t, "s2")
		if err := first.AddVoter(t.Context(), "s2", second.address()); err != nil {
			t.Fatal(err)
		}
		first.write(t, "a", 5)
		awaitSavedMembers(t, 2, second)
		second.shutDown()
		second.editFiles(t, "raft.db", empty)
		cfg := second.cfg
		cfg.Store, cfg.Streams = newStore(), network.joinAt(t, "s2", second.address())
		_, err := Open(cfg)
		wantError(t, err, "cannot form a quorum")
		wantError(t, err, "move the directory")
		if _, err := os.Stat(filepath.Join(cfg.Dir, quarantineDir)); err == nil {
			t.Error("the damaged log was set aside")
		}
	})
}

func TestRejoinIsDeniedToRemovedServer(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		members, network := threeServers(t)
		awaitSavedMembers(t, 3, members...)
		members[0].write(t, "before", 5)
		members[2].shutDown()
		if err := members[0].RemoveServer(t.Context(), "s3"); err != nil {
			t.Fatal(err)
		}
		members[2].editFiles(t, "raft.db", empty)
		back := network.restart(t, members[2])
		wantError(t, back.requestRejoin(withTimeout(t, HangTimeout)), "it was removed")
		members[0].awaitMembers(t, "s1", "s2")
	})
}

func TestQuarantineKeepsNewestLogs(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		members, network := threeServers(t)
		for range maxQuarantined + 2 {
			for ctx := withTimeout(t, HangTimeout); !members[2].disk.identity.get().Voter; time.Sleep(pollInterval) {
				if ctx.Err() != nil {
					t.Fatal("s3 has not saved that it has a vote")
				}
			}
			members[2].shutDown()
			members[2].editFiles(t, "raft.db", empty)
			members[2] = network.restart(t, members[2])
			members[0].awaitMembers(t, "s1", "s2", "s3")
			mustAgree(t, members[0], nil, members...)
		}
		newest := members[2].disk.identity.get().Member
		kept, err := filepath.Glob(filepath.Join(members[2].cfg.Dir, quarantineDir, "*", "identity"))
		if err != nil || len(kept) != maxQuarantined {
			t.Fatalf("kept %q, %v; want %d logs", kept, err, maxQuarantined)
		}
		if last, err := os.ReadFile(kept[maxQuarantined-1]); err != nil || strings.Contains(string(last), newest) {
			t.Errorf("the newest log that is kept belongs to the current member: %s, %v", last, err)
		}
	})
}

// awaitSavedMembers waits until the identity files of members list all voters. A server writes that file in the
// background, and relies on it once its log is lost.
func awaitSavedMembers(t *testing.T, voters int, members ...*member) {
	t.Helper()
	ctx := withTimeout(t, HangTimeout)
	for _, m := range members {
		for savedVoters(m.disk.identity.get()) < voters {
			if ctx.Err() != nil {
				t.Fatalf("%s has saved %+v, want %d voters", m.id, m.disk.identity.get(), voters)
			}
			time.Sleep(pollInterval)
		}
	}
}

func savedVoters(record identityRecord) (voters int) {
	if record.Voter {
		voters++
	}
	for _, p := range record.Peers {
		if p.Voter {
			voters++
		}
	}
	return voters
}
