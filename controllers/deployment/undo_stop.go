package deployment

import (
	"slices"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// A commit can arrive while the old Pods are stopping, and make the rollout wait for its build or its migration. The
// old Pods then start again, as if the commit had come before the stop.

// stoppedAnnotation has the replicas that a ReplicaSet had before a rollout stopped it, until the new Pods start.
const stoppedAnnotation = "mainstay.dev/stopped-replicas"

func wasStopped(rs *appsv1.ReplicaSet) bool { return rs.Annotations[stoppedAnnotation] != "" }

// stopReplicaSet scales rs to zero, in a way that undoStop can reverse.
func (r *deploymentSync) stopReplicaSet(rs *appsv1.ReplicaSet) {
	if replicas(rs) == 0 {
		return
	}
	marked := rs.DeepCopy()
	metav1.SetMetaDataAnnotation(&marked.ObjectMeta, stoppedAnnotation, strconv.Itoa(int(replicas(rs))))
	r.scaleReplicaSet(marked, 0)
}

// undoStop gives the stopped ReplicaSets their replicas back, once all their Pods have exited.
func (r *deploymentSync) undoStop() {
	if len(r.activeReplicaSets()) > 0 || slices.ContainsFunc(r.replicaSets, r.pods.anyRunning) {
		return
	}
	for _, rs := range r.oldReplicaSets() {
		r.scaleReplicaSet(rs, min(int32(intAnnotation(rs, stoppedAnnotation)), r.desired()))
	}
}

// forgetStop removes the annotation as soon as the Deployment has replicas again, or needs none.
func (r *deploymentSync) forgetStop() {
	isStopped := len(r.activeReplicaSets()) == 0 && r.desired() > 0
	if isStopped || !slices.ContainsFunc(r.replicaSets, wasStopped) {
		return
	}
	for _, rs := range r.replicaSets {
		if wasStopped(rs) {
			unmarked := rs.DeepCopy()
			delete(unmarked.Annotations, stoppedAnnotation)
			r.tx.Update(unmarked)
		}
	}
	r.loadReplicaSets()
}
