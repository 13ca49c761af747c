package raftlog

import (
	"errors"
	"testing"
)

// closePort closes a server's port: existing connections stay open, new ones are refused.
func (w *testNetwork) closePort(t *testing.T, address string) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.ports[address].Close(); err != nil {
		t.Fatal(err)
	}
}

// Raft alone would not notice, because the leader sends its heartbeats over connections that it has opened itself.
func TestPortCheckTransfersLeadership(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		members, network := cluster(t, 0)
		acked := writeToLeader(t, members, 5)
		deaf := awaitLeader(t, members...)
		network.closePort(t, deaf.address())
		next := awaitLeader(t, others(members, deaf)...)
		acked = append(acked, "after")
		if err := next.create("after", 1); err != nil {
			t.Fatal(err)
		}
		mustAgree(t, next, acked, others(members, deaf)...)
	})
}

// With two servers, the other one could not reach this leader either, so it could not lead, and there would be one
// election after the other.
func TestPortCheckKeepsLeaderWithoutTransferee(t *testing.T) {
	InVirtualTime(t, func(t *testing.T) {
		network := newNetwork(t)
		first := network.start(t, "s1")
		first.awaitLeadership(t)
		checker := portChecker{first.Log}
		if reached, unreached := checker.countProbeResults(t.Context()); reached != 0 || unreached != 0 {
			t.Errorf("a single server: %d voters reach it, %d do not; want 0 and 0", reached, unreached)
		}
		second := network.start(t, "s2")
		if err := first.AddVoter(t.Context(), "s2", second.address()); err != nil {
			t.Fatal(err)
		}
		if reached, unreached := checker.countProbeResults(t.Context()); reached != 1 || unreached != 0 {
			t.Errorf("with an open port: %d voters reach it, %d do not; want 1 and 0", reached, unreached)
		}
		network.closePort(t, first.address())
		if reached, unreached := checker.countProbeResults(t.Context()); reached != 0 || unreached != 1 {
			t.Errorf("with a closed port: %d voters reach it, %d do not; want 0 and 1", reached, unreached)
		}
		if err := checker.transferToReachable(t.Context()); !errors.Is(err, ErrNoTransferee) {
			t.Errorf("err = %v, want ErrNoHeir", err)
		}
		first.write(t, "after", 1)
	})
}

func TestPortCheckFailureThreshold(t *testing.T) {
	v := &portWatch{}
	for i, tc := range []struct {
		reached, unreached int
		want               bool
	}{
		{0, 2, false}, {0, 2, false}, {1, 1, false}, // one voter reached it, so the count starts again
		{0, 2, false}, {0, 1, false}, {0, 0, false}, // no voter responded, so the count starts again
		{0, 2, false}, {0, 1, false}, {0, 2, true},
		{0, 2, false}, // after a transfer the count starts again
	} {
		if got := v.record(tc.reached, tc.unreached); got != tc.want {
			t.Errorf("check %d: hand over = %t, want %t", i, got, tc.want)
		}
	}
}
