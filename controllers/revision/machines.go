package revision

import (
	"fmt"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// excuseMachines restarts the deadline of a workload whose Pod has had to wait for a machine.
func (c *collector) excuseMachines(f *verdict.Fact) {
	mayMissDeadline := f.Object != nil && (f.State == verdict.Stalled || f.Progress != nil)
	if !mayMissDeadline || state.Len[*object.Machine](c) == 0 || c.ActivatedAt.IsZero() {
		return
	}
	deadline := c.Deadline(f.Object)
	mayHaveMissed := f.State == verdict.Stalled || c.hasPassed(c.ActivatedAt.Add(deadline))
	if mayHaveMissed && f.State != verdict.Broken && c.isDelayedByMachines(f.Object, deadline) {
		f.State, f.Progress = verdict.Unfinished, nil
	}
}

// isDelayedByMachines reports whether a workload has missed its deadline only because a Pod had to wait for a machine.
// The Pod's time begins when its machine has joined.
func (c *collector) isDelayedByMachines(workload object.Object, deadline time.Duration) bool {
	isAwaited := c.awaitsMachine(deadline)
	for _, pod := range unreadyPods(c, workload) {
		if pod.Spec.NodeName == "" && isAwaited {
			return true
		}
		m, isMachine := state.Get[*object.Machine](c, state.Key{Name: pod.Spec.NodeName})
		if isMachine && m.Status.Phase == object.MachineRunning && m.Status.Since.After(pod.CreationTimestamp.Time) &&
			!c.hasPassed(m.Status.Since.Add(deadline)) {
			return true
		}
	}
	return false
}

// awaitsMachine reports whether a machine is about to take Pods. Once its pool has failed to add one, the deadline
// applies again: otherwise a commit would wait for a broken provider forever. Machines that are requested after the
// deadline do not count either.
func (c *collector) awaitsMachine(deadline time.Duration) bool {
	for m := range state.List[*object.Machine](c, "") {
		pool, ok := state.Get[*object.NodePool](c, state.Key{Name: m.Spec.Pool})
		if ok && pool.Status.Upcoming > 0 && pool.Status.Reason != object.PoolNoProvider &&
			pool.Status.Failure == nil && m.CreationTimestamp.Time.Before(c.ActivatedAt.Add(deadline)) &&
			(m.IsUpcoming() || m.Status.Since.After(c.ActivatedAt)) {
			return true
		}
	}
	return false
}

// machinesMessage completes the message of a revision that has not converged, or returns "".
func machinesMessage(r state.Reader) string {
	upcoming := 0
	for m := range state.List[*object.Machine](r, "") {
		if m.IsUpcoming() {
			upcoming++
		}
	}
	switch upcoming {
	case 0:
		return ""
	case 1:
		return "; 1 machine is being added"
	}
	return fmt.Sprintf("; %d machines are being added", upcoming)
}
