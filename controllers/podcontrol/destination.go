package podcontrol

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Destination says whether something can take the place of a Pod. Evictions and rollouts ask before they stop one that
// works (P18).
type Destination struct {
	// Node is where the successor would run. It is "" if a machine must be added first, or if there is an Obstacle.
	Node string
	// MayWait is set if the successor may have to wait until other Pods have left Node.
	MayWait bool
	// Obstacle says why no node could run the successor. It is "" if one could.
	Obstacle string
}

// Placer finds the Destination of next, the successor of a Pod that is leaving. Each successor takes its room from the
// later ones. It is not safe for concurrent use.
type Placer func(leaving, next *corev1.Pod) Destination

// NewPlacerFunc is the type of sched.PlaceSuccessors.
type NewPlacerFunc func(tx *state.Txn, now time.Time) Placer

// Successor returns the Pod that would be created if a Pod stopped now. It has a nodeName only if Git declares one.
func Successor(r state.Reader, pod *corev1.Pod) *corev1.Pod {
	if !object.IsDaemonPod(pod) {
		return consumerOf(r, pod).Next
	}
	return pod
}

// IsLeaving reports whether a Pod is about to free its room: it is terminating, or a rollout will replace it.
func IsLeaving(r state.Reader, pod *corev1.Pod) bool {
	owner, top := tables.Owners(r, pod)
	return pod.DeletionTimestamp != nil || top != nil && isOutdated(r, top, owner, pod)
}

// MayWork reports whether stopping a Pod may be a disruption: it is healthy, or was when its agent last reported.
func MayWork(pod *corev1.Pod) bool { return Healthy(pod) || Active(pod) && podstatus.MayBeServing(pod) }

// RolloutObstacle says why no node could run the Pod that a workload would create in place of an old one. It returns ""
// if the rollout may stop the old Pod. If f is nil, there is room for everything.
func (f NewPlacerFunc) RolloutObstacle(tx *state.Txn, old, next *corev1.Pod, now time.Time) string {
	if f == nil || !MayWork(old) {
		return ""
	}
	return f(tx, now)(old, next).Obstacle
}

// RoomTriggers wake the workloads of type T whose rollouts lack a node, when one may have become available.
func RoomTriggers[T object.Object]() []engine.Trigger {
	index := tables.RolloutsWithoutNode[T]()
	addWaiting := func(r state.Reader, add func(state.Key)) {
		for workload := range state.ListBy(r, index, "") {
			add(state.KeyOf(workload))
		}
	}
	return []engine.Trigger{
		engine.Any[*corev1.Node](addWaiting),
		engine.Any[*corev1.Pod](addWaiting),
		engine.Any[*corev1.PersistentVolumeClaim](addWaiting),
		engine.Any[*object.Cluster](addWaiting), // every commit changes it
		engine.Any[T](addWaiting),               // the room may have appeared before the wait was recorded
	}
}

// UsesHost reports whether a Pod uses its node's files or ports.
func UsesHost(pod *corev1.Pod) bool {
	isPublished := func(port corev1.ContainerPort) bool { return port.HostPort != 0 }
	publishes := func(c corev1.Container) bool { return slices.ContainsFunc(c.Ports, isPublished) }
	isHostPath := func(v corev1.Volume) bool { return v.HostPath != nil }
	return pod.Spec.HostNetwork ||
		slices.ContainsFunc(pod.Spec.Containers, publishes) ||
		slices.ContainsFunc(pod.Spec.Volumes, isHostPath)
}
