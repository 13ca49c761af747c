package volumetask

import (
	"cmp"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// maxBackupHold is how long a backup may stay in Stop, and then in Finish. Finish uploads only what has changed
	// since Copy, so a backup that takes longer has a target that hangs.
	maxBackupHold = 15 * time.Minute
	// maxBackupWait is how long a backup waits until its Pods may be stopped.
	maxBackupWait = time.Hour
)

// advanceBackup moves a task other than a transfer to its next step. Its creator deletes it when it is done.
func (p *pass) advanceBackup(task *object.VolumeTask) {
	switch step := task.Spec.Step; {
	case step == object.StepDone:
	case step == object.StepCopy && task.Status.Completed != object.StepCopy:
	case !task.Spec.StopPods || task.Status.Skipped != "" || task.Status.Completed == object.StepFinish:
		p.enter(task, object.StepDone)
	case step == object.StepCopy:
		p.enter(task, object.StepWait)
	default:
		if failure := p.whyBackupFails(task); failure != "" {
			p.failBackup(task, failure)
		} else {
			p.stopForBackup(task)
		}
	}
}

// whyBackupFails says why a backup that stops Pods is given up, or returns "".
func (p *pass) whyBackupFails(task *object.VolumeTask) string {
	elapsed := p.now.Sub(task.Spec.StepSince.Time)
	switch {
	case p.claim(task) == nil:
		return "the claim was deleted"
	case task.Status.Error != "":
		return task.Status.Error
	case !p.isReady(task.Spec.Node):
		return "node " + task.Spec.Node + " is not ready"
	case !task.HoldsClaim() && elapsed >= maxBackupWait:
		return p.sprintf(task, "the %s could not be stopped within %v: %s",
			wording.Pods, maxBackupWait, task.Spec.Waiting)
	case task.HoldsClaim() && elapsed >= maxBackupHold:
		return p.sprintf(task, "gave up after %v, so that the %s can start again: %s", maxBackupHold, wording.Pods,
			cmp.Or(task.Spec.Waiting, "the backup was still running"))
	}
	return ""
}

func (p *pass) failBackup(task *object.VolumeTask, failure string) {
	p.enter(task, object.StepDone)
	failed := *task
	failed.Status.Error = failure
	failed.Status.ErrorSince = cmp.Or(task.Status.ErrorSince, new(metav1.NewTime(p.now.Truncate(time.Second))))
	p.tx.SetStatus(&failed)
}

func (p *pass) stopForBackup(task *object.VolumeTask) {
	if task.Spec.Step == object.StepWait {
		if reason := p.whyBackupWaits(task); reason != "" {
			p.wait(reason, task)
		} else {
			p.hold([]*object.VolumeTask{task})
		}
		return
	}
	if running := p.stopStragglers(task, p.usersToEvict); running != "" || task.Spec.Step == object.StepFinish {
		p.wait(running, task)
	} else {
		p.enter(task, object.StepFinish)
	}
}

// whyBackupWaits says why a backup must not stop its Pods yet, or returns "". It stops only Pods that come back and
// lose no work.
func (p *pass) whyBackupWaits(task *object.VolumeTask) string {
	if transfer := tables.Transfer(p.tx, volumes.ClaimOfTask(task)); transfer != nil && transfer.HoldsClaim() {
		return p.sprintf(task, "the %s is getting another volume", wording.Claim)
	}
	for _, pod := range p.users(task) {
		owner, _ := tables.Owners(p.tx, pod)
		switch {
		case !podcontrol.Active(pod):
		case runsToCompletion(pod):
			return fmt.Sprintf("%s has not finished", wording.Short(pod))
		case owner == nil && !tables.IsDeclared(p.tx, pod):
			return fmt.Sprintf("nothing would recreate %s", wording.Short(pod))
		}
	}
	return ""
}

// awaitedBackup describes the backup that a Restore in StepCopy waits for, or returns "". A node works on one task of
// a claim at a time if the Restore wants the newest backup. Verifications and pruning give way to it.
func (p *pass) awaitedBackup(task *object.VolumeTask) string {
	backup := tables.BackupTask(p.tx, volumes.ClaimOfTask(task))
	if task.Spec.Type != object.TaskRestore || task.Status.TotalBytes > 0 || backup == nil {
		return ""
	}
	if source := task.Spec.Restore; source != nil && !source.WantsNewest(task.CreationTimestamp.Time) {
		return ""
	}
	isAtWork := backup.Spec.Step == object.StepCopy || backup.Spec.Step == object.StepFinish
	if !isAtWork || backup.Spec.Type != object.TaskBackup || backup.Spec.Node != task.Spec.Node {
		return ""
	}
	return p.sprintf(task, "a backup of the %s is still running on node %s", wording.Claim, backup.Spec.Node)
}
