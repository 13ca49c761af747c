package volumes

import (
	"fmt"
	"math"
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// DescribeTask says what is happening to a task's claim, such as "is being moved to node n2". It names nothing in
// another namespace.
func DescribeTask(task *object.VolumeTask) string {
	var action, preposition string
	switch task.Spec.Type {
	case object.TaskMove:
		action, preposition = "is being moved", " to"
	case object.TaskClone:
		action, preposition = "is being cloned", " to"
	case object.TaskRestore:
		action, preposition = "is being restored", " on"
		if source := task.Spec.Restore; source != nil && source.AllowEmpty && task.Status.TotalBytes == 0 {
			action = "is looking for a backup to restore"
		}
	case object.TaskRebind:
		return "is taking over volume " + task.Spec.Volume
	case object.TaskRecord:
		return "is restored, which is being recorded on the backup target"
	default:
		return "is being backed up"
	}
	if task.Spec.Node == "" {
		return action
	}
	return action + preposition + " node " + task.Spec.Node
}

// NameOfClaim returns how messages name the claim of a task.
func NameOfClaim(r state.Reader, task *object.VolumeTask) wording.Ref {
	return tables.Name(r, "PersistentVolumeClaim", ClaimOfTask(task))
}

// IsUnderway reports whether a transfer has begun or is about to. Otherwise it has no node, and its spec says why.
func IsUnderway(task *object.VolumeTask) bool {
	return task.Spec.Step != object.StepPending || task.Spec.Waiting == ""
}

// TaskObstacle says why a task does not advance, or returns "".
func TaskObstacle(task *object.VolumeTask) string {
	if task.Status.Error != "" {
		return task.Status.Error
	}
	return task.Spec.Waiting
}

// FormatBytes formats a size with a binary unit and at most one decimal, such as "1.5 GiB".
func FormatBytes(bytes int64) string {
	units := []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"}
	amount, unit := float64(bytes), 0
	for amount >= 1024 {
		amount, unit = amount/1024, unit+1
	}
	return fmt.Sprintf("%s %s", strconv.FormatFloat(math.Round(amount*10)/10, 'f', -1, 64), units[unit])
}

// HasLastingData reports whether a claim has a volume that would be worth a backup.
func HasLastingData(claim *corev1.PersistentVolumeClaim) bool {
	return claim.Status.Phase == corev1.ClaimBound && !provision.IsEphemeral(claim) &&
		claim.Annotations[object.BackupAnnotation] != "false"
}
