package volumes

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// StartTask creates a task in its first step, and returns it. It cancels the claim's task of the same name.
func StartTask(tx *state.Txn, namespace string, spec object.VolumeTaskSpec, now time.Time) *object.VolumeTask {
	key := state.Key{Namespace: namespace, Name: object.VolumeTaskName(spec.Type, spec.Claim)}
	if previous, ok := state.Get[*object.VolumeTask](tx, key); ok {
		CancelTask(tx, previous, now)
	}
	switch {
	case spec.Type == object.TaskRebind:
		spec.Step = object.StepWait
		// This node sees the task end, and then lets waiting Pods mount the volume without a back-off.
		if target, ok := state.Get[*corev1.PersistentVolume](tx, state.Key{Name: spec.Volume}); ok {
			spec.SourceNode = provision.VolumeNode(target)
		}
	case spec.Type.IsTransfer():
		spec.Step = object.StepPending
	default:
		spec.Step = object.StepCopy
	}
	spec.StepSince = metav1.NewTime(now.Truncate(time.Second))
	task := &object.VolumeTask{ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name}, Spec: spec}
	tx.Create(task)
	return task
}

// CancelTask deletes a task. If its node may have published a new volume, the claim's own volume is made the newer one.
func CancelTask(tx *state.Txn, task *object.VolumeTask, now time.Time) {
	tx.Delete(task)
	if task.Spec.Step != object.StepFinish || task.Spec.NewVolume == nil {
		return
	}
	kept := keptVolume(tx, task)
	storeUnusedCopy(tx, task, kept, now)
	if kept == nil {
		return
	}
	promoted := kept.DeepCopy()
	promote(tx, promoted, now)
	addReplaced(promoted, task.Spec.NewVolume.Name)
	tx.Update(promoted)
}

// keptVolume returns the volume that a claim is left with if its transfer is cancelled, or nil. The claim may be gone.
func keptVolume(r state.Reader, task *object.VolumeTask) *corev1.PersistentVolume {
	if task.Spec.Type == object.TaskMove {
		source, _ := state.Get[*corev1.PersistentVolume](r, state.Key{Name: task.Spec.Volume})
		return source
	}
	var last *corev1.PersistentVolume
	for volume := range state.ListBy(r, tables.VolumesByClaim, ClaimOfTask(task).String()) {
		if isClaimed(r, volume) && !IsSealed(volume) {
			return volume
		}
		if !isMarkedForDeletion(volume) && Replacement(r, volume) == nil && usedMoreRecently(volume, last) {
			last = volume
		}
	}
	if last == nil || IsSealed(last) {
		return nil
	}
	return last
}

// storeUnusedCopy stores the new volume of a cancelled transfer, so that its node erases it. A copy whose source is
// down may be the only one. It is released instead.
func storeUnusedCopy(tx *state.Txn, task *object.VolumeTask, kept *corev1.PersistentVolume, now time.Time) {
	unused := task.Spec.NewVolume.DeepCopy()
	if task.Spec.Type != object.TaskMove || kept != nil && IsReachable(tx, kept) {
		annotate(unused, provision.EraseAnnotation, "true")
	}
	unused.Status = statusOf(unused, corev1.VolumeReleased, now)
	tx.Create(unused)
}

// ClaimOfTask returns the key of a task's claim.
func ClaimOfTask(task *object.VolumeTask) state.Key {
	return state.Key{Namespace: task.Namespace, Name: task.Spec.Claim}
}

// IsOutOfService reports whether Git asserts that a node is gone. On a responsive node, the taint does not mean that.
func IsOutOfService(node *corev1.Node) bool {
	return (object.NodeUnreachable(node) || !object.NodeJoined(node)) &&
		slices.ContainsFunc(node.Spec.Taints, func(t corev1.Taint) bool {
			return t.Key == corev1.TaintNodeOutOfService
		})
}

// IsLost reports whether a volume's data is missing, or is on a node that is out of service or has left the cluster.
func IsLost(r state.Reader, volume *corev1.PersistentVolume) bool {
	name := provision.VolumeNode(volume)
	node, ok := state.Get[*corev1.Node](r, state.Key{Name: name})
	return IsMissing(volume) || name != "" && (!ok || IsOutOfService(node))
}

// IsReachable reports whether a volume's data is on a node that is Ready.
func IsReachable(r state.Reader, volume *corev1.PersistentVolume) bool {
	node, ok := state.Get[*corev1.Node](r, state.Key{Name: provision.VolumeNode(volume)})
	return ok && object.NodeReady(node) && !IsMissing(volume)
}

// IsLocal reports whether agents store a volume themselves, and so can copy it.
func IsLocal(volume *corev1.PersistentVolume) bool {
	return provision.IsProvisionedVolume(volume) && volume.Spec.CSI.Driver == provision.LocalVolumes
}

// WhyNotMovable says why a claim's volume cannot be moved to another node, or returns "".
func WhyNotMovable(r state.Reader, claim *corev1.PersistentVolumeClaim) string {
	volume := BoundVolume(r, claim)
	switch {
	case volume == nil:
		return wording.For(claim).Text(wording.NoVolume)
	case claim.DeletionTimestamp != nil || isMarkedForDeletion(volume):
		return wording.For(claim).Sprintf("the %s is being deleted", wording.Claim)
	case provision.IsEphemeral(claim):
		return "the volume is ephemeral"
	case claim.Annotations[object.MoveAnnotation] == "false":
		return wording.For(claim).Text(wording.OptedOut, "move")
	case !IsLocal(volume):
		return "only volumes of the provisioner " + provision.LocalVolumes + " can be moved"
	case IsLost(r, volume):
		return "its data is lost"
	case tables.Level(r) < object.BackupsLevel:
		return "not all servers can move volumes yet: upgrade the older ones"
	}
	node, _ := state.Get[*corev1.Node](r, state.Key{Name: provision.VolumeNode(volume)})
	if node == nil || !object.HasFeature(node, object.FeatureVolumeTasks) {
		return fmt.Sprintf("the agent of node %s cannot move volumes: upgrade it", provision.VolumeNode(volume))
	}
	return ""
}
