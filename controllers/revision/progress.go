package revision

import (
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// progressCheck finds out once what the active revision is waiting for.
type progressCheck struct {
	state.Reader
	now         time.Time
	activatedAt time.Time // zero if unknown; then the revision enforces no deadlines
	baseline    object.Baseline
	canRollBack bool
	budgets     *budgetProgress
	health      *health.Comparison

	unmoved  []string      // the claims whose volumes should leave their nodes, and cannot
	returned []string      // the workloads with new Pods on drained nodes
	ignored  []string      // the unaffected objects that are down
	again    time.Duration // delay until the next check; 0 means wait for a change
}

func newProgressCheck(r state.Reader, rev *object.Revision, baseline object.Baseline, now time.Time) *progressCheck {
	c := &progressCheck{Reader: r, now: now, baseline: baseline, canRollBack: rev.CanRollBack()}
	c.budgets = &budgetProgress{Reader: r, namespaces: map[string]map[state.Key]time.Time{}}
	if at := rev.Status.ActivatedAt; at != nil {
		c.activatedAt = at.Time
	}
	c.health = health.Compare(r, c.baseline, c.activatedAt, now)
	return c
}

// pending returns everything that the revision waits for, in a fixed order.
func (c *progressCheck) pending() []pendingWorkload {
	pending := slices.Concat(pendingWorkloads(c), growingClaims(c), pendingSecrets(c))
	pending = slices.DeleteFunc(pending, func(w pendingWorkload) bool {
		ignore := c.isUnaffected(w.object)
		if ignore {
			c.ignored = append(c.ignored, object.BaselineID(w.object))
		}
		return ignore
	})
	awaitingImages, evictions := c.pendingEvictions()
	pending = slices.Concat(c.pendingTransfers(), awaitingImages, pending, evictions)
	if len(pending) == 0 {
		pending = c.unstartedMoves()
	}
	if len(pending) == 0 {
		pending = append(c.outdatedStatus(), c.pendingRemovals()...)
	}
	if len(pending) == 0 {
		pending = c.recentCrashes()
	}
	for i := range pending {
		c.enforceDeadline(&pending[i])
		if pending[i].failed && !c.canRollBack {
			break // Only a rollback needs to know all failures, and finding them may read all Pods.
		}
	}
	pending = c.withRegressions(pending)
	c.requeueAfter(c.health.RecheckAt().Sub(c.now))
	return pending
}

// isUnaffected reports whether an object was down before the commit, or has gone down for another reason.
func (c *progressCheck) isUnaffected(obj object.Object) bool {
	return lists(c.baseline.Unaffected, obj) || obj != nil && c.health.HasOtherCause(obj)
}

// lists reports whether a list of a baseline has an object, which may be nil.
func lists(ids []string, obj object.Object) bool {
	return len(ids) > 0 && obj != nil && slices.Contains(ids, object.BaselineID(obj))
}

// ignoredMessage names what is down or left behind although the revision has converged, or returns "".
func (c *progressCheck) ignoredMessage() string {
	var parts []string
	if len(c.ignored) > 0 {
		parts = append(parts, "still unavailable, and not affected by this commit: "+display.FirstFew(c.ignored))
	}
	if len(c.unmoved) > 0 {
		parts = append(parts, "volumes that cannot leave their nodes: "+display.FirstFew(c.unmoved))
	}
	if len(c.returned) > 0 {
		slices.Sort(c.returned)
		parts = append(parts, "on a drained node, and evicted again when their tolerationSeconds have passed: "+
			display.FirstFew(slices.Compact(c.returned)))
	}
	if n := c.baseline.Unchecked; n > 0 {
		parts = append(parts, fmt.Sprintf("%d of the affected Services, hosts and connections were not checked, "+
			"because the commit is too large: see `mainstay health`", n))
	}
	if warnings := c.health.Warnings(); len(warnings) > 0 {
		parts = append(parts, "warning: "+display.FirstFew(warnings))
	}
	return strings.Join(parts, "; ")
}

// enforceDeadline marks w as failed if it has made no progress within its deadline. No deadline begins before the
// revision became active, so no Pod is read during the first minutes.
func (c *progressCheck) enforceDeadline(w *pendingWorkload) {
	if w.object == nil || c.activatedAt.IsZero() {
		return
	}
	deadline := object.DeadlineOf(w.object)
	if w.failed && lists(c.baseline.Retried, w.object) && !c.hasPassed(c.activatedAt.Add(deadline)) {
		w.failed, w.missed = false, ""
	}
	if !w.failed && w.progress != nil && c.hasPassed(c.activatedAt.Add(deadline)) &&
		c.hasPassed(w.progress(c.now).Add(deadline)) {
		w.failed, w.missed = true, object.NoProgressFor(deadline)
	}
	if w.missed != "" && c.isDelayedByMachines(w.object, deadline) {
		w.failed, w.missed = false, ""
	}
}

// hasPassed reports whether a time has been reached. If not, it asks for another check at that time.
func (c *progressCheck) hasPassed(t time.Time) bool {
	wait := t.Sub(c.now)
	c.requeueAfter(wait)
	return wait <= 0
}

func (c *progressCheck) requeueAfter(wait time.Duration) {
	if wait > 0 && (c.again == 0 || wait < c.again) {
		c.again = max(wait, 2*engine.Soon) // Simulations treat Soon as "now", and their clock never advances.
	}
}

// lastProgress returns when a workload's Pods last advanced: one became ready, or the oldest problem began. It returns
// now if nothing explains why the workload is not available: its controllers are still at work.
func lastProgress(r state.Reader, workload object.Object, now time.Time) time.Time {
	var lastReady, oldestProblem time.Time
	stalled := false
	for pod := range tables.PodsOf(r, workload) {
		switch {
		case !isAwaited(r, workload, pod):
		case podcontrol.Active(pod) && podstatus.PodReady(pod):
			lastReady = later(lastReady, podstatus.PodCondition(pod, corev1.PodReady).LastTransitionTime.Time)
		case !stalled || waitingSince(r, pod, now).Before(oldestProblem):
			stalled, oldestProblem = true, waitingSince(r, pod, now)
		}
	}
	_, isDaemonSet := workload.(*appsv1.DaemonSet) // It names nodes that are down, but waits only briefly for them.
	rollout := object.KindOf(workload).Workload.Rollout(workload)
	if !stalled && (isDaemonSet || waitReason(&rollout) == "") {
		return now
	}
	return later(lastReady, oldestProblem)
}

// isAwaited reports whether a workload's availability depends on one of its Pods. A DaemonSet keeps a failed Pod while
// it backs off, and the Pod of a node that is down for as long as the node exists.
func isAwaited(r state.Reader, workload object.Object, pod *corev1.Pod) bool {
	if _, ok := workload.(*appsv1.DaemonSet); !ok {
		return !podstatus.PodFinished(pod)
	}
	node, isBound := state.Get[*corev1.Node](r, state.Key{Name: pod.Spec.NodeName})
	return !isBound || object.NodeReady(node)
}

// waitingSince returns since when a Pod has not been ready, or when it should have stopped. A crash-looping Pod may be
// ready for a moment after each restart, which is no progress. The time that a Pod waits for a VolumeTask does not
// count.
func waitingSince(r state.Reader, pod *corev1.Pod, now time.Time) time.Time {
	start := later(pod.CreationTimestamp.Time, scheduledAt(pod))
	switch {
	case pod.DeletionTimestamp != nil:
		return pod.DeletionTimestamp.Time
	case podcontrol.IsWaitingForVolume(pod) && !lacksSource(r, pod):
		return now
	case podproblem.DiagnosePod(pod).CrashLooping:
		return start
	}
	return later(start, podstatus.PodCondition(pod, corev1.PodReady).LastTransitionTime.Time)
}

// withPodDeadline adds a deadline to the result of checkPod, which may be nil. No controller enforces one.
func withPodDeadline(r state.Reader, w *pendingWorkload, pod *corev1.Pod) *pendingWorkload {
	if w != nil {
		w.object = pod
		w.progress = func(now time.Time) time.Time { return waitingSince(r, pod, now) }
	}
	return w
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
