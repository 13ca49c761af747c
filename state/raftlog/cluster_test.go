package raftlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// testElectionTimeout is long enough that the leader does not change in a benchmark, which runs in real time.
const testElectionTimeout = time.Second

// threeServers starts a cluster of three. The first server is the leader.
func threeServers(t testing.TB) ([]*member, *testNetwork) {
	t.Helper()
	return cluster(t, testElectionTimeout)
}

func cluster(t testing.TB, patience time.Duration) ([]*member, *testNetwork) {
	t.Helper()
	return clusterOf(t, Config{ElectionTimeout: patience})
}

// clusterOf starts three servers; first configures the first of them.
func clusterOf(t testing.TB, first Config) ([]*member, *testNetwork) {
	t.Helper()
	network, cfg := newNetwork(t), first
	var members []*member
	for _, id := range []string{"s1", "s2", "s3"} {
		cfg.Dir = filepath.Join(t.TempDir(), "raft")
		cfg.ID = id
		cfg.Bootstrap = id == "s1"
		cfg.Streams = network.join(t, id)
		members = append(members, newMember(t, cfg))
		cfg = Config{ElectionTimeout: first.ElectionTimeout}
	}
	members[0].awaitLeadership(t)
	for _, m := range members[1:] {
		if err := members[0].AddVoter(t.Context(), m.id, m.address()); err != nil {
			t.Fatal(err)
		}
	}
	awaitReplication(t, members[0], members...)
	return members, network
}

// awaitReplication waits until the members have the leader's whole log. AddVoter returns once a quorum has the change,
// so the new server may not know yet that it is a voter. Until it does, it never starts an election.
func awaitReplication(t testing.TB, leader *member, members ...*member) {
	t.Helper()
	last, ctx := leader.raft.LastIndex(), withTimeout(t, HangTimeout)
	for _, m := range members {
		for m.raft.LastIndex() < last {
			if ctx.Err() != nil {
				t.Fatalf("%s has %d of %d entries", m.id, m.raft.LastIndex(), last)
			}
			time.Sleep(pollInterval)
		}
	}
}

// awaitLeader waits until one of the members accepts writes, and returns it.
func awaitLeader(t testing.TB, members ...*member) *member {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), HangTimeout)
	defer cancel()
	leads := make(chan *member, len(members))
	for _, m := range members {
		go func() {
			if m.store.WaitForLeadership(ctx) == nil {
				leads <- m
			}
		}()
	}
	return receive(t, "a leader", leads)
}

// mustAgree waits until every member has applied what the leader acknowledged. All of them must then have the same
// state, with an object for each of names.
func mustAgree(t *testing.T, leader *member, names []string, members ...*member) {
	t.Helper()
	index, err := leader.ReadIndex(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var want bytes.Buffer
	for _, m := range append([]*member{leader}, members...) {
		ctx, cancel := context.WithTimeout(t.Context(), HangTimeout)
		defer cancel()
		snap, err := m.store.WaitIndex(ctx, index)
		if err != nil {
			t.Fatalf("%s did not apply what %s acknowledged: %v", m.id, leader.id, err)
		}
		mustHave(t, m.store, names)
		var got bytes.Buffer
		if err := snap.Persist(&got); err != nil {
			t.Fatal(err)
		}
		if want.Len() == 0 {
			want = got
		} else if !bytes.Equal(want.Bytes(), got.Bytes()) {
			t.Errorf("the state of %s differs from that of %s", m.id, leader.id)
		}
	}
}

// write creates n objects and returns their names. Each write must succeed.
func (m *member) write(t *testing.T, prefix string, n int) (acked []string) {
	t.Helper()
	for i := range n {
		name := fmt.Sprint(prefix, i)
		if err := m.create(name, 1000); err != nil {
			t.Fatal(err)
		}
		acked = append(acked, name)
	}
	return acked
}

// writeToLeader is like write, but writes to the current leader and retries when leadership changes.
func writeToLeader(t *testing.T, members []*member, n int) (acked []string) {
	t.Helper()
	for i := range n {
		name := fmt.Sprint("cm", i)
		err := state.ErrOutcomeUnknown
		for errors.Is(err, state.ErrOutcomeUnknown) || errors.Is(err, state.ErrNotLeader) {
			time.Sleep(pollInterval)
			err = awaitLeader(t, members...).create(name, 1000)
		}
		if err != nil && !errors.Is(err, state.ErrConflict) { // ErrConflict if an earlier try has created it
			t.Fatal(err)
		}
		acked = append(acked, name)
	}
	return acked
}

// others returns all members except one.
func others(members []*member, except *member) []*member {
	return slices.DeleteFunc(slices.Clone(members), func(m *member) bool { return m == except })
}

func TestLeaderFailoverKeepsAcknowledgedWrites(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		members, _ := cluster(t, 0)
		acked := writeToLeader(t, members, 50)
		victim := awaitLeader(t, members...)
		if err := victim.Close(); err != nil {
			t.Fatal(err)
		}
		left := others(members, victim)
		next := awaitLeader(t, left...)
		if err := next.create("after", 1); err != nil {
			t.Fatal(err)
		}
		mustAgree(t, next, append(acked, "after"), left...)
	})
}

func TestLeaderStepsDownWhenPartitioned(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		members, network := threeServers(t)
		old := members[0]
		acked := old.write(t, "before", 20)
		network.isolate(old.address())
		time.Sleep(pollInterval) // Raft would count a response that has arrived, but is not processed yet.
		if index, err := old.ReadIndex(withTimeout(t, 10*time.Second)); err == nil {
			t.Errorf("ReadIndex of a leader that is cut off = %d, want an error", index)
		}
		lost := make(chan error, 1)
		go func() { lost <- old.create("lost", 1) }()
		next := awaitLeader(t, members[1:]...)
		if err := receive(t, "the write of a leader that is cut off", lost); err == nil {
			t.Error("a leader without a majority acknowledged a write")
		}
		acked = append(acked, next.write(t, "meanwhile", 20)...)
		if index, err := old.ReadIndex(withTimeout(t, 10*time.Second)); err == nil {
			t.Errorf("ReadIndex of a former leader that is cut off = %d, want an error", index)
		}
		term := next.raft.CurrentTerm()
		network.heal()
		mustAgree(t, next, acked, members...)
		if got := next.raft.CurrentTerm(); got != term {
			t.Errorf("the returning server started term %d, want still %d", got, term)
		}
	})
}

func TestCloseDoesNotWaitForUnreachableServer(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		members, network := threeServers(t)
		silent, answers := members[2].address(), make(chan struct{})
		t.Cleanup(func() { close(answers) })
		network.mu.Lock()
		network.blackholed[silent] = answers
		network.mu.Unlock()
		network.isolate(silent)
		network.heal() // the existing connections are closed, so others must dial it again
		if err := members[0].create("a", 1); err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		go func() { ended <- members[0].Close() }()
		select {
		case err := <-ended:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(rpcTimeout / 2):
			t.Error("Close waits for the answer")
		}
	})
}

// Without pre-votes, a returning follower would have a higher term, and the leader would have to step down.
func TestPreVoteKeepsLeaderWhenFollowerReturns(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		members, network := threeServers(t)
		term := members[0].raft.CurrentTerm()
		network.isolate(members[2].address())
		ctx := withTimeout(t, HangTimeout)
		for asked := 0; asked < 6; { // It asks both other servers for pre-votes, three times.
			if ctx.Err() != nil {
				t.Fatalf("the follower sent %d pre-vote requests, want 6", asked)
			}
			if receive(t, "a call for votes", network.refused) == members[2].address() {
				asked++
			}
		}
		acked := members[0].write(t, "meanwhile", 20)
		network.heal()
		mustAgree(t, members[0], acked, members...)
		for _, m := range members {
			if got := m.raft.CurrentTerm(); got != term {
				t.Errorf("%s is in term %d, want %d", m.id, got, term)
			}
		}
	})
}

func withTimeout(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func TestReadIndexOnFollowerIsLinearizable(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		members, network := threeServers(t)
		for i := range 20 {
			name := fmt.Sprint("cm", i)
			if err := members[0].create(name, 1); err != nil {
				t.Fatal(err)
			}
			follower := members[1+i%2]
			index, err := follower.ReadIndex(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if _, err := follower.store.WaitIndex(withTimeout(t, 10*time.Second), index); err != nil {
				t.Fatal(err)
			}
			mustHave(t, follower.store, []string{name})
		}
		network.isolate(members[2].address())
		_, err := members[2].ReadIndex(withTimeout(t, 10*time.Second))
		if !errors.Is(err, state.ErrNotLeader) && !errors.Is(err, state.ErrOutcomeUnknown) {
			t.Errorf("ReadIndex of a server that is cut off: %v, want ErrNotLeader or ErrUnknown", err)
		}
	})
}

// A follower may apply an entry before the leader does, and show it to a client. If the client then asks the leader, it
// must not get an older state.
func TestReadIndexIsNotBehindFasterFollower(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		network, late := newNetwork(t), make(chan struct{})
		var calls atomic.Int32
		slow := tables.Schema()
		state.AddIndex(slow, state.NewIndex("slow", func(m *corev1.ConfigMap) []string {
			if m.Name == "late" && calls.Add(1) > 1 { // the first call is in the transaction, the second in Apply
				<-late
			}
			return nil
		}))
		leader := newMember(t, Config{
			Dir:             filepath.Join(t.TempDir(), "raft"),
			ID:              "s1",
			Bootstrap:       true,
			Streams:         network.join(t, "s1"),
			ElectionTimeout: testElectionTimeout,
			Store:           state.New(slow, time.Now),
		})
		leader.awaitLeadership(t)
		var follower *member
		for _, id := range []string{"s2", "s3"} {
			follower = network.start(t, id)
			if err := leader.AddVoter(t.Context(), follower.id, follower.address()); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := leader.ReadIndex(t.Context()); err != nil {
			t.Fatal(err)
		}
		before := follower.store.View().Version
		created := make(chan error, 1)
		go func() { created <- leader.create("late", 1) }()
		shown, err := follower.store.Wait(withTimeout(t, 10*time.Second), before+1)
		if err != nil {
			t.Fatal(err)
		}
		index, err := leader.ReadIndex(withTimeout(t, 10*time.Second))
		if err != nil || index < shown.Index {
			t.Errorf("ReadIndex of the leader = %d, %v, but a follower shows index %d", index, err, shown.Index)
		}
		close(late)
		if err := <-created; err != nil {
			t.Error(err)
		}
	})
}
