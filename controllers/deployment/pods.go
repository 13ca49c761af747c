package deployment

import (
	"iter"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// podCounter counts the Pods of ReplicaSets in the store. A ReplicaSet's status may be one sync behind, so relying on
// it would briefly violate maxSurge or maxUnavailable.
type podCounter struct {
	reader state.Reader
	now    time.Time
	again  time.Duration // until a ready Pod may have become available; 0 if there is none
}

// active returns the number of active Pods of rs, without those that a drain is replacing.
func (c *podCounter) active(rs *appsv1.ReplicaSet) int32 {
	return c.count(rs, podcontrol.CountsAsReplica)
}

// available returns how many Pods of rs are available, excluding surplus Pods that rs has yet to delete. An old
// ReplicaSet keeps its own minReadySeconds, so raising the Deployment's minReadySeconds does not make the old Pods
// unavailable.
func (c *podCounter) available(rs *appsv1.ReplicaSet) int32 {
	minReady := time.Duration(rs.Spec.MinReadySeconds) * time.Second
	var proven podcontrol.ProvenTemplates
	n := c.count(rs, func(pod *corev1.Pod) bool {
		wait, ready := proven.AvailableIn(c.reader, pod, minReady, c.now)
		c.again = engine.Sooner(c.again, wait)
		return ready && wait == 0 && podcontrol.Active(pod)
	})
	return min(n, replicas(rs))
}

// healthy returns how many Pods of rs are Ready, available or not, excluding surplus Pods that rs has yet to delete.
func (c *podCounter) healthy(rs *appsv1.ReplicaSet) int32 {
	return min(c.count(rs, podcontrol.Healthy), replicas(rs))
}

// awaitingImages is like healthy, but includes the Pods that may recover; see podcontrol.AwaitsImages.
func (c *podCounter) awaitingImages(rs *appsv1.ReplicaSet) int32 {
	return min(c.count(rs, func(pod *corev1.Pod) bool { return podcontrol.AwaitsImages(c.reader, pod) }), replicas(rs))
}

// anyRunning reports whether a Pod of rs may still be running. Terminating Pods count, too.
func (c *podCounter) anyRunning(rs *appsv1.ReplicaSet) bool {
	return c.count(rs, func(pod *corev1.Pod) bool { return !podstatus.PodFinished(pod) }) > 0
}

func (c *podCounter) count(rs *appsv1.ReplicaSet, match func(*corev1.Pod) bool) int32 {
	return countPods(state.ListBy(c.reader, tables.PodsByOwner, string(rs.UID)), match)
}

func countPods(pods iter.Seq[*corev1.Pod], match func(*corev1.Pod) bool) (n int32) {
	for pod := range pods {
		if match(pod) {
			n++
		}
	}
	return n
}

// deploymentAwaitingPod adds the Deployment of a Pod that listens, fits nowhere or is in a cutover, during a rollout.
// The status of a ReplicaSet shows none of that.
func deploymentAwaitingPod(r state.Reader, pod *corev1.Pod, add func(state.Key)) {
	listens := podstatus.PodCondition(pod, listening.Type).Status == corev1.ConditionTrue && podcontrol.Healthy(pod)
	if !listens && !podcontrol.IsUnschedulable(pod) && podcontrol.StageOf(pod) == "" {
		return
	}
	_, workload := tables.Owners(r, pod)
	if d, ok := workload.(*appsv1.Deployment); ok && d.Status.UpdatedReplicas < d.Status.Replicas {
		add(state.KeyOf(d))
	}
}
