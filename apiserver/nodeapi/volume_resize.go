package nodeapi

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	resizePending = corev1.PersistentVolumeClaimFileSystemResizePending
	resizeError   = corev1.PersistentVolumeClaimNodeResizeError
	// maxResizeError is how many characters of a node's error a claim's condition holds.
	maxResizeError = 300
)

// reportCapacity writes a volume's current capacity to the status of its claim, and why it has not grown.
func reportCapacity(tx *state.Txn, volume *corev1.PersistentVolume, report nodeproto.VolumeReport) {
	claim := volumes.BoundClaim(tx, volume.Name)
	if claim == nil {
		return
	}
	changed := *claim
	changed.Status.Capacity = corev1.ResourceList{corev1.ResourceStorage: report.Capacity}
	wanted := *volume.Spec.Capacity.Storage()
	switch {
	case volumes.Condition(claim, resizePending) == nil:
	case report.Capacity.Cmp(wanted) >= 0:
		changed.Status.Conditions = withoutConditions(claim, resizePending, resizeError)
		message := "The volume has grown to " + report.Capacity.String()
		event.For(tx, claim, "kubelet", time.Now()).Normal("FileSystemResizeSuccessful", message)
	case report.Resize != nil && report.Resize.To.Cmp(wanted) >= 0:
		condition := resizeCondition(report)
		if old := volumes.Condition(claim, resizeError); old == nil || old.Message != condition.Message {
			changed.Status.Conditions = append(withoutConditions(claim, resizeError), condition)
			event.For(tx, claim, "kubelet", time.Now()).Warning(condition.Reason, condition.Message)
		}
	}
	tx.SetStatus(&changed)
}

// resizeCondition describes a report's ResizeProblem.
func resizeCondition(report nodeproto.VolumeReport) corev1.PersistentVolumeClaimCondition {
	condition := corev1.PersistentVolumeClaimCondition{
		Type:               resizeError,
		Status:             corev1.ConditionTrue,
		LastTransitionTime: metav1.NewTime(time.Now().Truncate(time.Second)),
		Reason:             volumes.ReasonRestartRequired,
	}
	why := "its node cannot resize it while it is in use. Restart its Pods with `mainstay restart`"
	if report.Resize.Error != "" {
		condition.Reason = volumes.ReasonResizeFailed
		why = cleanText(report.Resize.Error, maxResizeError)
	}
	condition.Message = fmt.Sprintf("The volume has %s instead of %s: %s", &report.Capacity, &report.Resize.To, why)
	return condition
}

func withoutConditions(
	claim *corev1.PersistentVolumeClaim, types ...corev1.PersistentVolumeClaimConditionType,
) []corev1.PersistentVolumeClaimCondition {
	matches := func(c corev1.PersistentVolumeClaimCondition) bool { return slices.Contains(types, c.Type) }
	return slices.DeleteFunc(slices.Clone(claim.Status.Conditions), matches)
}
