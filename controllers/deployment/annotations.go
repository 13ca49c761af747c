package deployment

import (
	"fmt"
	"maps"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Kubernetes' annotations, which kubectl's rollout commands read.
const (
	revisionAnnotation = object.RolloutAnnotation
	historyAnnotation  = "deployment.kubernetes.io/revision-history"
	desiredAnnotation  = "deployment.kubernetes.io/desired-replicas"
	maxAnnotation      = "deployment.kubernetes.io/max-replicas"
)

// maxRevisionHistoryLength is the maximum length of historyAnnotation, as in Kubernetes. The annotation lists a
// ReplicaSet's former revisions.
const maxRevisionHistoryLength = 2000

// skipCopyAnnotation reports whether an annotation is not copied from a Deployment to its ReplicaSet.
func skipCopyAnnotation(key string) bool {
	switch key {
	case revisionAnnotation, historyAnnotation, desiredAnnotation, maxAnnotation, stoppedAnnotation,
		corev1.LastAppliedConfigAnnotation, appsv1.DeprecatedRollbackTo, object.AwaitedAnnotation:
		return true
	}
	return false
}

// syncNewReplicaSet copies the Deployment's annotations and minReadySeconds to the current ReplicaSet.
func (r *deploymentSync) syncNewReplicaSet() {
	rs := *r.newRS
	rs.Annotations = labels.Merge(rs.Annotations, nil) // a copy that is not nil
	isRollback := r.setNewReplicaSetAnnotations(&rs)
	rs.Spec.MinReadySeconds = r.d.Spec.MinReadySeconds
	if rs.Spec.MinReadySeconds == r.newRS.Spec.MinReadySeconds && maps.Equal(rs.Annotations, r.newRS.Annotations) {
		return // This is the common case: a Deployment is reconciled whenever one of its Pods changes.
	}
	r.tx.Update(&rs)
	r.loadReplicaSets()
	if isRollback {
		r.conditions.recordProgress("FoundNewReplicaSet", "Found new replica set "+strconv.Quote(rs.Name))
	}
}

// setNewReplicaSetAnnotations copies the Deployment's annotations to rs, the current ReplicaSet, and gives rs the
// highest revision. It reports whether this is a rollback: rs had a lower revision before.
func (r *deploymentSync) setNewReplicaSetAnnotations(rs *appsv1.ReplicaSet) (isRollback bool) {
	for key, value := range r.d.Annotations {
		if !skipCopyAnnotation(key) {
			rs.Annotations[key] = value
		}
	}
	maxRevision := int64(0)
	for _, other := range r.replicaSets {
		if other.Name != rs.Name {
			maxRevision = max(maxRevision, revisionOf(other))
		}
	}
	oldRevision := revisionOf(rs)
	if oldRevision > maxRevision {
		return false
	}
	rs.Annotations[revisionAnnotation] = strconv.FormatInt(maxRevision+1, 10)
	if oldRevision == 0 {
		return false
	}
	history := rs.Annotations[historyAnnotation]
	if history != "" {
		history += ","
	}
	rs.Annotations[historyAnnotation] = truncateHistory(history + strconv.FormatInt(oldRevision, 10))
	return true
}

// truncateHistory drops the oldest entries of a history that is too long.
func truncateHistory(history string) string {
	for len(history) > maxRevisionHistoryLength {
		_, history, _ = strings.Cut(history, ",")
	}
	return history
}

// setReplicasAnnotations records on rs the Deployment's desired and maximum replicas at the time rs was scaled.
func setReplicasAnnotations(rs *appsv1.ReplicaSet, desired, surge int32) {
	metav1.SetMetaDataAnnotation(&rs.ObjectMeta, desiredAnnotation, strconv.Itoa(int(desired)))
	metav1.SetMetaDataAnnotation(&rs.ObjectMeta, maxAnnotation, strconv.Itoa(int(desired+surge)))
}

// revisionOf returns the revision of a ReplicaSet, or 0 if it has none.
func revisionOf(rs *appsv1.ReplicaSet) int64 { return intAnnotation(rs, revisionAnnotation) }

func intAnnotation(rs *appsv1.ReplicaSet, annotation string) int64 {
	n, err := strconv.ParseInt(rs.Annotations[annotation], 10, 64)
	if err != nil {
		return 0
	}
	return n
}

func scaledMessage(name string, from, to int32) string {
	direction := "up"
	if to < from {
		direction = "down"
	}
	return fmt.Sprintf("Scaled %s replica set %s from %d to %d", direction, name, from, to)
}
