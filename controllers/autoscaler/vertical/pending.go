package vertical

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/kubectl/pkg/util/qos"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

var pendingKey = state.Key{Name: "pending"}

// PendingController returns the controller for Pods that got a recommended size and have found no node. Unless a node
// pool can add one, it makes such a Pod as large as fits, but not smaller than declared.
func PendingController(scheduler Scheduler) engine.Controller {
	ifAutoscaling := func(r state.Reader, add func(state.Key)) {
		if state.Len[*vpa](r) > 0 {
			add(pendingKey)
		}
	}
	return engine.Controller{
		Name: "vertical-pending",
		Triggers: []engine.Trigger{
			engine.Each(func(pod *corev1.Pod) (state.Key, bool) { return pendingKey, isUnschedulable(pod) }),
			engine.OnDelete(func(r state.Reader, _ *corev1.Pod, add func(state.Key)) { ifAutoscaling(r, add) }),
			engine.Any[*corev1.Node](ifAutoscaling),
			engine.Any[*object.NodePool](ifAutoscaling),
			engine.Each(engine.FixedKey[*vpa](pendingKey)),
		},
		Reconcile: func(tx *state.Txn, _ state.Key, now time.Time) (time.Duration, error) {
			return shrinkPending(tx, scheduler, now), nil
		},
	}
}

func isUnschedulable(pod *corev1.Pod) bool {
	return pod.Spec.NodeName == "" && admission.HasRecommendedSize(pod) && pod.Status.NominatedNodeName == "" &&
		podstatus.PodCondition(pod, corev1.PodScheduled).Reason == corev1.PodReasonUnschedulable
}

// shrinkPending returns when it must be called again, or 0.
func shrinkPending(tx *state.Txn, scheduler Scheduler, now time.Time) (again time.Duration) {
	var nodeFor func(*corev1.Pod) string
	fits := func(pod *corev1.Pod) bool {
		if nodeFor == nil {
			nodeFor = scheduler.ReplacementNode(tx)
		}
		return nodeFor(pod) != ""
	}
	awaitsMachine := map[object.Object]bool{} // by workload, because a trial reads every Pod
	isTerminating := map[object.Object]bool{}
	for pod := range state.ListBy(tx, tables.PodsByNode, "") {
		if !isUnschedulable(pod) {
			continue
		}
		_, workload := tables.Owners(tx, pod)
		declared := admission.WithDeclaredSize(pod)
		if admission.AutoscalerOf(tx, workload) == nil {
			setSize(tx, declared)
			continue
		}
		if _, known := isTerminating[workload]; !known {
			isTerminating[workload] = hasTerminatingPod(tx, workload, now)
		}
		if isTerminating[workload] { // its room may be enough
			again = syncPeriod
			continue
		}
		smallest := smallestOf(declared, pod)
		if awaitsMachine[workload] || fits(pod) || !fits(smallest) {
			continue
		}
		if scheduler.PoolCanGrowFor(tx, pod, now) {
			awaitsMachine[workload] = true
			continue
		}
		n := countUnplaced(tx, workload) // each of them gets an equal share of the room
		allFit := func(p *corev1.Pod) bool { return fits(times(p, n)) }
		shrink(tx, pod, admission.Approach(smallest, pod, allFit), now)
		return engine.Soon // fits does not know that this Pod takes room
	}
	return again
}

// smallestOf returns a copy of sized, without what it has more than declared.
func smallestOf(declared, sized *corev1.Pod) *corev1.Pod {
	smallest := admission.Approach(declared, sized, func(pod *corev1.Pod) bool {
		for i := range pod.Spec.Containers {
			grows := func(name corev1.ResourceName) bool { return direction(declared, pod, i, name) > 0 }
			if slices.ContainsFunc(podspec.ResizableResources(), grows) {
				return false
			}
		}
		return true
	})
	smallest.ObjectMeta = sized.ObjectMeta
	return smallest
}

// countUnplaced returns how many Pods of a workload still need a node, including those that it creates one by one.
func countUnplaced(r state.Reader, workload object.Object) int64 {
	var placed, waiting int64
	for pod := range tables.PodsOf(r, workload) {
		if pod.Spec.NodeName == "" {
			waiting++
		} else {
			placed++
		}
	}
	if kind := object.KindOf(workload).Workload; kind.StableIdentity {
		return max(waiting, int64(kind.Rollout(workload).Desired)-placed)
	}
	return waiting
}

// times returns a copy of a Pod that requests n times the CPU and memory.
func times(pod *corev1.Pod, n int64) *corev1.Pod {
	pod = pod.DeepCopy()
	for _, c := range pod.Spec.Containers {
		for name, request := range c.Resources.Requests {
			if slices.Contains(podspec.ResizableResources(), name) {
				request.Mul(n)
				c.Resources.Requests[name] = request
			}
		}
	}
	return pod
}

func shrink(tx *state.Txn, pod, smaller *corev1.Pod, now time.Time) {
	message := "No node has room for the recommendation, so " + describeChange(pod, smaller)
	event.For(tx, pod, component, now).Warning("RecommendationReduced", message)
	setSize(tx, smaller)
}

// hasTerminatingPod ignores Pods that are overdue, because their node may be gone.
func hasTerminatingPod(r state.Reader, workload object.Object, now time.Time) bool {
	const overdue = time.Minute
	for pod := range tables.PodsOf(r, workload) {
		if pod.DeletionTimestamp != nil && now.Sub(pod.DeletionTimestamp.Time) < overdue {
			return true
		}
	}
	return false
}

func setSize(tx *state.Txn, pod *corev1.Pod) {
	changed := *pod
	changed.Status.QOSClass = qos.ComputePodQOS(pod)
	tx.Update(&changed)
	tx.SetStatus(&changed)
}
