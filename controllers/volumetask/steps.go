package volumetask

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/oneoff"
	"github.com/mainstay-cluster/mainstay/cluster/rescue"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// advance moves the transfers of a group to their next steps, as far as they are ready.
func (p *pass) advance(g *group) {
	for _, task := range g.in(object.StepCopy) {
		if task.Status.Completed == object.StepCopy {
			p.enter(task, object.StepWait)
		} else {
			p.wait(cmp.Or(p.nodeProblem(task), p.awaitedBackup(task)), task)
		}
	}
	if waiting := g.in(object.StepWait); len(waiting) > 0 {
		if reason := p.whyWait(g, waiting); reason != "" {
			p.wait(reason, waiting...)
		} else {
			p.hold(p.withLastPass(waiting))
		}
	}
	if p.awaitLastPass(g) {
		return
	}
	for _, task := range g.in(object.StepStop, object.StepFinish) {
		running := p.stopStragglers(task, p.users)
		if running == "" && task.Spec.Step == object.StepStop && task.Spec.Type != object.TaskRebind {
			p.enter(task, object.StepFinish)
		} else {
			p.wait(cmp.Or(running, p.nodeProblem(task)), task)
		}
	}
}

// nodeProblem says why the nodes of a transfer cannot work on it, or returns "".
func (p *pass) nodeProblem(task *object.VolumeTask) string {
	if task.Spec.Type == object.TaskRebind {
		_, waiting := volumes.RebindTarget(p.tx, task, p.claim(task))
		return waiting
	}
	for _, name := range []string{task.Spec.SourceNode, task.Spec.Node} {
		if name != "" && !p.isReady(name) {
			return "node " + name + " is not ready"
		}
	}
	return ""
}

// whyWait says why the Pods of a group cannot be stopped yet, apart from their budgets, or returns "".
func (p *pass) whyWait(g *group, waiting []*object.VolumeTask) string {
	if behind := g.in(object.StepPending, object.StepCopy); len(behind) > 0 {
		claim := volumes.NameOfClaim(p.tx, behind[0]).Short()
		return claim.Sprintf("%s of the same %s is not ready to switch", claim, wording.Pod)
	}
	for _, task := range waiting {
		if problem := cmp.Or(p.nodeProblem(task), p.missingImages(task)); problem != "" {
			return problem
		}
		if task.Status.Error != "" { // A Move goes on copying while it waits.
			return fmt.Sprintf("the copy of %s fails: %s", volumes.NameOfClaim(p.tx, task).Short(), task.Status.Error)
		}
		if reason := p.whyBacksOff(task); reason != "" {
			return reason
		}
		for _, pod := range p.users(task) {
			if reason := p.whyKeep(g, pod); reason != "" {
				return reason
			}
		}
	}
	return ""
}

// missingImages describes the images that must be on a task's node before a healthy Pod stops (P6), or returns "".
func (p *pass) missingImages(task *object.VolumeTask) string {
	if task.Spec.Pod == nil || !slices.ContainsFunc(p.users(task), podcontrol.Healthy) {
		return ""
	}
	return podcontrol.MissingImages(p.tx, map[string]bool{task.Spec.Node: true}, object.PodImages(&task.Spec.Pod.Spec))
}

// whyKeep says why a Move must not evict a Pod, or returns "". A Move evicts what a drain would. It leaves other Pods
// to their rollout, unless that waits for a new Pod, which waits for the volume.
func (p *pass) whyKeep(g *group, pod *corev1.Pod) string {
	node := p.node(pod.Spec.NodeName)
	if !g.isMove() || !podcontrol.Active(pod) || node == nil {
		return ""
	}
	due, drained := podcontrol.DrainTime(pod, node)
	outdated := slices.ContainsFunc(g.consumers, func(c podcontrol.Consumer) bool { return c.Pod == pod && c.Outdated })
	surged := slices.ContainsFunc(g.consumers, func(c podcontrol.Consumer) bool {
		return c.Pod != nil && c.Pod.Spec.NodeName != node.Name && !c.Outdated
	})
	switch {
	case drained && !due.After(p.now), outdated && surged:
		return ""
	case drained:
		return fmt.Sprintf("%s tolerates the drain until %s", wording.Short(pod), due.UTC().Format(time.RFC3339))
	}
	return fmt.Sprintf("the rollout has not replaced %s yet", wording.Short(pod))
}

// hold stops all Pods of the tasks and keeps others from starting, or does neither if a budget forbids it.
func (p *pass) hold(tasks []*object.VolumeTask) {
	if reason := p.evictAll(tasks); reason != "" {
		p.wait(reason, tasks...)
		return
	}
	for _, task := range tasks {
		backup := tables.BackupTask(p.tx, volumes.ClaimOfTask(task))
		if task.Spec.Type.IsTransfer() && backup != nil && backup.Spec.Step != object.StepDone {
			volumes.CancelTask(p.tx, backup, p.now)
		}
		p.enter(task, object.StepStop)
	}
}

// complete gives the held claims of a group their new volumes, if all of them are ready.
func (p *pass) complete(g *group) {
	held := g.in(object.StepStop, object.StepFinish)
	if slices.ContainsFunc(held, func(task *object.VolumeTask) bool { return !p.isFinished(task) }) {
		return
	}
	for _, task := range held {
		if !p.isFinished(task) { // two Rebinds name one volume
			continue
		}
		claim := p.claim(task)
		old := volumes.BoundVolume(p.tx, claim)
		hasOtherData := old != nil || task.Status.Snapshot != nil // a new claim may only have looked for a backup
		newer := oneoff.NewerThanRestore(p.tx, task)
		if hasOtherData && rescue.IsRestore(p.tx, task) {
			oneoff.RunAgain(p.tx, state.KeyOf(claim))
		}
		volume := volumes.CompleteTransfer(p.tx, task, claim, newer, p.now)
		if old != nil && old.Name != volume.Name {
			for _, pod := range volumes.PodsBorrowing(p.tx, volumes.ClaimOfTask(task)) {
				p.evict(pod, task)
			}
		}
		eventType, reason := corev1.EventTypeNormal, reasonTransferred
		if old != nil && task.Spec.Type == object.TaskRestore && task.Status.Snapshot == nil {
			eventType, reason = corev1.EventTypeWarning, reasonDataLost
		}
		p.emit(claim, eventType, reason, p.describeResult(task, old, volume))
	}
}

func (p *pass) isFinished(task *object.VolumeTask) bool {
	if task.Spec.Type == object.TaskRebind {
		return p.nodeProblem(task) == "" && len(p.users(task)) == 0
	}
	return task.Spec.Step == object.StepFinish && task.Status.Completed == object.StepFinish &&
		p.isReady(task.Spec.Node) && len(p.users(task)) == 0
}

func (p *pass) describeResult(task *object.VolumeTask, old, volume *corev1.PersistentVolume) string {
	var content string
	switch snapshot := task.Status.Snapshot; {
	case task.Spec.Type == object.TaskRebind:
	case task.Spec.Type != object.TaskRestore:
		content = ", a copy of " + task.Spec.Volume
	case snapshot == nil && old == nil && p.mayAdopt(task, volume):
		content = ", which takes over the data that Docker has for it, if there is any"
	case snapshot == nil:
		content = ", which is empty because there is no backup"
	default:
		content = fmt.Sprintf(", restored from backup %s of %s", snapshot.ID, snapshot.Time.UTC().Format(time.RFC3339))
		content += object.WALSuffix(snapshot.WALUntil)
	}
	message := "Bound to volume " + volume.Name
	if node := provision.VolumeNode(volume); node != "" {
		message += " on node " + node
	}
	message += content
	if old != nil && old.Name != volume.Name {
		message += ". Volume " + old.Name + " is released"
	}
	return message
}

// mayAdopt reports whether the node fills a new volume from Compose's. Only the node knows whether that exists.
func (p *pass) mayAdopt(task *object.VolumeTask, volume *corev1.PersistentVolume) bool {
	project, exists := state.Get[*corev1.Namespace](p.tx, state.Key{Name: task.Namespace})
	adoptsAll := exists && project.Annotations[dockeropts.AdoptAnnotation] == "true"
	isChosen := volume.Annotations[object.RestoredByAnnotation] != ""
	return !isChosen && (adoptsAll || tables.DockerVolumeOf(p.tx, volumes.ClaimOfTask(task)).External)
}
