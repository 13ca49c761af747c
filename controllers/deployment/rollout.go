package deployment

import (
	"cmp"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// rolloutRolling performs one step of a rolling update: it scales up the current ReplicaSet and then scales down the
// old ones, as far as the bounds allow.
func (r *deploymentSync) rolloutRolling() {
	if r.newRS == nil {
		r.recordScaleOnly()
		r.createNewReplicaSet()
	} else if n := replicas(r.newRS); n > r.desired() {
		r.scaleReplicaSet(r.newRS, r.desired())
	} else if n < r.desired() {
		r.scaleReplicaSet(r.newRS, r.newReplicaSetSize(n))
	}
	r.scaleDownOld()
	if r.isComplete() {
		r.cleanUpHistory()
	}
}

// scaleDownOld scales down the old ReplicaSets in three steps. It first removes Pods that are not Ready, then Pods that
// are Ready but not yet available. It removes available Pods last, and only as far as maxUnavailable allows.
func (r *deploymentSync) scaleDownOld() {
	if !r.hasOldReplicas() {
		r.awaited = r.missingImages()
		return // This saves counting the Pods, which may be thousands.
	}
	minAvailable := r.desired() - r.maxUnavailable()
	total, _ := r.totalReplicas()
	unavailable := replicas(r.newRS) - r.pods.available(r.newRS)
	r.awaited = r.missingImages()
	kept := r.pods.healthy
	if r.awaited != "" {
		kept = r.pods.awaitingImages
	}
	budget := r.scaleDownOldBy(kept, total-minAvailable-unavailable)
	if minAvailable <= 0 {
		r.awaitNode()
	}
	if r.awaited != "" {
		minAvailable = r.desired() // Old Pods may be stopped only if new ones have already replaced them.
	} else {
		budget = r.scaleDownOldBy(r.pods.available, budget)
	}
	_, available := r.totalReplicas()
	r.scaleDownOldBy(func(*appsv1.ReplicaSet) int32 { return 0 }, min(budget, available-minAvailable))
}

// scaleDownOldBy scales the old ReplicaSets down towards the size that minSize returns, oldest first, by at most budget
// Pods in total. It returns the remaining budget.
func (r *deploymentSync) scaleDownOldBy(minSize func(*appsv1.ReplicaSet) int32, budget int32) int32 {
	for _, rs := range r.oldReplicaSets() {
		if n := min(replicas(rs)-minSize(rs), budget); n > 0 {
			r.scaleReplicaSet(rs, replicas(rs)-n)
			budget -= n
		}
	}
	return budget
}

// rolloutRecreate stops all old Pods, waits until none is running, and then starts the new ones.
func (r *deploymentSync) rolloutRecreate() {
	r.awaited = cmp.Or(r.missingImages(), r.missingImagesOfOrphans())
	r.awaitNode()
	if r.awaited != "" {
		return
	}
	if pod := r.workingOldPod(); pod != nil {
		podcontrol.ExpectInPlace(r.tx, pod, &r.d.Spec.Template.Spec, r.now)
	}
	running := false
	for _, rs := range r.oldReplicaSets() {
		running = running || r.pods.anyRunning(rs) || replicas(rs) > 0
		r.stopReplicaSet(rs)
	}
	switch {
	case running, r.awaitsOwnPod():
		return
	case r.newRS == nil:
		r.createNewReplicaSet()
	default:
		r.scaleReplicaSet(r.newRS, r.desired())
	}
	if r.isComplete() {
		r.cleanUpHistory()
	}
}

// awaitsOwnPod reports whether a revert has returned to a ReplicaSet whose last Pod is still stopping, and must not run
// twice. That lasts for as long as the Pod's node is unreachable.
func (r *deploymentSync) awaitsOwnPod() bool {
	mayStillRun := func(pod *corev1.Pod) bool {
		return !podstatus.PodFinished(pod) && podcontrol.MustNotRunTwice(r.tx, pod)
	}
	return r.newRS != nil && replicas(r.newRS) == 0 && r.pods.count(r.newRS, mayStillRun) > 0
}

// awaitNode makes the rollout wait if old Pods may work, and no node could run a new one in their place yet. All new
// Pods are alike, so it asks for only one.
func (r *deploymentSync) awaitNode() {
	hasSuccessor := r.newRS != nil && r.pods.healthy(r.newRS) > 0
	if r.awaited != "" || r.desired() == 0 || hasSuccessor {
		return
	}
	if pod := r.workingOldPod(); pod != nil {
		wait := r.newPlacer.AwaitDestination(r.tx, pod, podcontrol.NextPod(r.tx, r.d, pod.Name), r.now)
		r.awaited, r.awaitedReason = wait.Message, wait.Reason
		r.again = wait.Again
	}
}

// workingOldPod returns an old Pod that may work and is not being stopped yet, or nil.
func (r *deploymentSync) workingOldPod() *corev1.Pod {
	for _, rs := range r.oldReplicaSets() {
		for pod := range state.ListBy(r.tx, tables.PodsByOwner, string(rs.UID)) {
			if replicas(rs) > 0 && podcontrol.MayWork(pod) {
				return pod
			}
		}
	}
	return nil
}

// scaleReplicaSet scales rs to n replicas. It does nothing if rs already has that size.
func (r *deploymentSync) scaleReplicaSet(rs *appsv1.ReplicaSet, n int32) {
	before := replicas(rs)
	if before == n {
		return
	}
	r.setReplicas(rs, n)
	r.scaleEvents = append(r.scaleEvents, scaledMessage(rs.Name, before, n))
}

// setReplicas sets the replicas of rs, and annotates rs with the Deployment's current scale.
func (r *deploymentSync) setReplicas(rs *appsv1.ReplicaSet, n int32) {
	sized := rs.DeepCopy()
	sized.Spec.Replicas = &n
	setReplicasAnnotations(sized, r.desired(), r.maxSurge())
	r.tx.Update(sized)
	r.loadReplicaSets()
}
