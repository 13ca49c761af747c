package volumetask

import (
	"cmp"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/lineage"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// startMove starts a Move if a claim's volume must leave its node, or says why it cannot.
func (p *pass) startMove(claim *corev1.PersistentVolumeClaim) {
	if tables.Transfer(p.tx, state.KeyOf(claim)) != nil {
		return
	}
	switch move := podcontrol.MoveOf(p.tx, claim); {
	case move.Wanted():
		volume := volumes.BoundVolume(p.tx, claim)
		volumes.StartTask(p.tx, claim.Namespace, object.VolumeTaskSpec{
			Type:       object.TaskMove,
			Claim:      claim.Name,
			Reason:     move.Reason,
			Volume:     volume.Name,
			SourceNode: provision.VolumeNode(volume),
		}, p.now)
	case move.Reason != "":
		message := fmt.Sprintf("The volume cannot move, although %s: %s", move.Reason, move.Obstacle)
		p.emit(claim, corev1.EventTypeWarning, reasonNotMoved, message)
	}
}

// recover gives a claim its newest data after a rebuild has interrupted a transfer, or has missed a node.
func (p *pass) recover(claim *corev1.PersistentVolumeClaim) {
	if claim.DeletionTimestamp != nil {
		return
	}
	task := tables.Transfer(p.tx, state.KeyOf(claim))
	bound := volumes.BoundVolume(p.tx, claim)
	if bound == nil {
		if sealed := volumes.LastCopy(p.tx, claim); sealed != nil {
			p.recoverSealed(claim, sealed, task)
		}
		return
	}
	newer := volumes.Replacement(p.tx, bound)
	switch {
	case task != nil && (task.Spec.Commit != "" || task.Spec.Type == object.TaskRebind ||
		task.Spec.Step == object.StepFinish):
	case newer != nil && !volumes.IsSealed(newer) && newer.Spec.ClaimRef.Namespace == claim.Namespace &&
		newer.Spec.ClaimRef.Name == claim.Name:
		reason := fmt.Sprintf("node %s has returned with newer data", provision.VolumeNode(newer))
		volumes.StartTask(p.tx, claim.Namespace, object.VolumeTaskSpec{
			Type:   object.TaskRebind,
			Claim:  claim.Name,
			Reason: reason,
			Volume: newer.Name,
		}, p.now)
		p.emit(claim, corev1.EventTypeWarning, reasonOutdated,
			fmt.Sprintf("Volume %s is replaced by %s and released: %s", bound.Name, newer.Name, reason))
	case volumes.IsSealed(bound): // its Move is gone
		volumes.Bind(p.tx, claim, bound, p.now)
	default:
		p.evictFromOldVolumes(claim, bound)
	}
}

// recoverSealed handles a sealed volume whose successor is lost or was never published. The claim gets the newest
// backup if that is newer than the seal, and else the sealed volume. Only a Restore can tell.
func (p *pass) recoverSealed(
	claim *corev1.PersistentVolumeClaim, sealed *corev1.PersistentVolume, task *object.VolumeTask,
) {
	hasBackups := tables.Backups(p.tx) != nil && claim.Annotations[object.BackupAnnotation] != "false"
	switch {
	case task == nil && hasBackups:
		volumes.StartTask(p.tx, claim.Namespace, object.VolumeTaskSpec{
			Type:    object.TaskRestore,
			Claim:   claim.Name,
			Reason:  "the newest copy of the volume is not on its node",
			Restore: &object.RestoreSource{Namespace: claim.Namespace, Claim: claim.Name, AllowEmpty: true},
		}, p.now)
		return
	case task == nil:
	case task.Spec.Commit != "", hasBackups && !isOlder(task, sealed):
		return
	default:
		volumes.CancelTask(p.tx, task, p.now)
	}
	const text = "Using volume %s with its data of %s, because its copy %s does not exist. " +
		"If Pods wrote to that copy, those writes are lost"
	p.emit(claim, corev1.EventTypeWarning, reasonOutdated, fmt.Sprintf(text, sealed.Name,
		volumes.SealedAt(sealed).UTC().Format(time.RFC3339), sealed.Annotations[object.ReplacedByAnnotation]))
	volumes.BindLastCopy(p.tx, claim, sealed, p.now)
}

// isOlder reports whether a Restore has found that there is no backup of a sealed volume's successor.
func isOlder(task *object.VolumeTask, sealed *corev1.PersistentVolume) bool {
	switch backup := task.Status.Snapshot; {
	case task.Status.Completed == "":
		return task.Status.NotFound
	case backup == nil:
		return true
	case backup.Generation == 0: // an older version has made it
		return !backup.Time.After(volumes.SealedAt(sealed))
	default:
		return !lineage.IsLater(backup, sealed)
	}
}

// cancelIf cancels the transfers for which why returns a reason.
func (p *pass) cancelIf(why func(*object.VolumeTask) string) {
	for _, task := range p.tasks() {
		if !task.Spec.Type.IsTransfer() {
			continue
		}
		if reason := why(task); reason != "" {
			volumes.CancelTask(p.tx, task, p.now)
			p.emitCanceled(task, reason)
		}
	}
}

func (p *pass) emitCanceled(task *object.VolumeTask, reason string) {
	if claim := p.claim(task); claim != nil && task.Spec.Node != "" {
		message := fmt.Sprintf("%s to node %s canceled: %s", task.Spec.Type, task.Spec.Node, reason)
		p.emit(claim, corev1.EventTypeNormal, reasonCanceled, message)
	}
}

// whyInvalid says why a transfer must not complete, or returns "".
func (p *pass) whyInvalid(task *object.VolumeTask) string {
	claim := p.claim(task)
	if claim == nil || claim.DeletionTimestamp != nil ||
		task.Spec.NewVolume != nil && task.Spec.NewVolume.Spec.ClaimRef.UID != claim.UID {
		return "its claim was deleted"
	}
	bound := volumes.BoundVolume(p.tx, claim)
	switch {
	case task.Spec.Type == object.TaskMove:
		if bound == nil || bound.Name != task.Spec.Volume || provision.VolumeNode(bound) != task.Spec.SourceNode {
			return "the claim's volume has changed"
		}
	case task.Spec.Type == object.TaskRebind || task.Spec.Commit != "":
	case p.hasOwnData(claim):
		return "the claim's own volume is back"
	}
	return ""
}

// hasOwnData reports whether a claim has, or is about to get, a volume that only a commit may replace.
func (p *pass) hasOwnData(claim *corev1.PersistentVolumeClaim) bool {
	volume := volumes.BoundVolume(p.tx, claim)
	if volume == nil && volumes.LastCopy(p.tx, claim) == nil {
		volume = cmp.Or(volumes.ReservedVolume(p.tx, claim), volumes.BlockedVolume(p.tx, claim))
	}
	return volume != nil && !volumes.IsLost(p.tx, volume)
}

// whyUnwanted says why a Move is no longer needed or possible, or returns "".
func (p *pass) whyUnwanted(task *object.VolumeTask) string {
	if task.Spec.Type != object.TaskMove {
		return ""
	}
	claim := p.claim(task)
	if volumes.IsLost(p.tx, volumes.BoundVolume(p.tx, claim)) {
		if task.Status.Completed == object.StepFinish && !volumes.IsLost(p.tx, task.Spec.NewVolume) {
			return "" // The copy is all that is left.
		}
		return "the data on node " + task.Spec.SourceNode + " is lost"
	}
	move := podcontrol.MoveOf(p.tx, claim)
	if move.Reason == "" {
		return "the volume can stay on node " + task.Spec.SourceNode
	}
	return move.Obstacle
}
