package volumetask

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Annotations of a transfer whose Pods were stopped in vain: how often, and why the last time.
const (
	failedStopsAnnotation = "mainstay.dev/failed-stops"
	stopFailureAnnotation = "mainstay.dev/stop-failure"
)

// maxSwitchTime is how long Pods stay down for a Restore or a Clone in StepFinish, which only renames a volume.
const maxSwitchTime = time.Minute

// stopBackoff is how long Pods run before a transfer stops them again.
var stopBackoff = backoff.Exponential{First: time.Minute, Max: time.Hour}

// withLastPass returns tasks that are about to hold their claims. Moves get StopPods if their nodes can stop a Pod.
func (p *pass) withLastPass(tasks []*object.VolumeTask) (updated []*object.VolumeTask) {
	for _, task := range tasks {
		task = task.DeepCopy()
		task.Spec.StopPods = task.Spec.Type == object.TaskMove && tables.Level(p.tx) >= object.RecoveryLevel
		if !p.canUndoStop(task) {
			task.Spec.StopPods = false
		}
		updated = append(updated, task)
	}
	return updated
}

// canUndoStop reports whether a task's claim has a Pod that its node stops, and can start again.
func (p *pass) canUndoStop(task *object.VolumeTask) bool {
	return slices.ContainsFunc(p.users(task), func(pod *corev1.Pod) bool { return p.nodeStops(task, pod) })
}

// awaitLastPass reports whether a group's Pods must not be evicted, because a last pass is running or has failed.
func (p *pass) awaitLastPass(g *group) (awaited bool) {
	tasks := g.in(object.StepStop)
	if !slices.ContainsFunc(tasks, p.canUndoStop) {
		return false
	}
	for _, task := range tasks {
		if failure := cmp.Or(task.Status.Error, p.nodeProblem(task)); failure != "" {
			p.undoStop(tasks, failure)
			return true
		}
		awaited = awaited || task.InLastPass() && task.Status.Completed != object.StepStop
	}
	if awaited {
		for _, task := range tasks {
			p.wait(p.stopStragglers(task, p.usersToEvict), task)
		}
	}
	return awaited
}

// undoStop takes Moves back to StepWait, so that their Pods start again. Nothing is sealed yet, and the copies stay.
func (p *pass) undoStop(tasks []*object.VolumeTask, failure string) {
	for _, task := range tasks {
		task = withFailedStop(task, failure)
		task.Status.Completed = object.StepCopy
		p.enter(task, object.StepWait)
		p.tx.SetStatus(task)
		p.emit(p.claim(task), corev1.EventTypeWarning, reasonNotMoved,
			"The Pods start again, because the last pass has failed: "+failure)
	}
}

// isSwitchStuck reports whether a Restore or a Clone has kept Pods from their old volume for too long.
func (p *pass) isSwitchStuck(g *group, task *object.VolumeTask) bool {
	isLate := task.Spec.Step == object.StepFinish && p.now.Sub(task.Spec.StepSince.Time) >= maxSwitchTime
	return isLate && len(g.consumers) > 0 && p.homeNode(g, task) != nil &&
		!volumes.IsMissing(volumes.BoundVolume(p.tx, p.claim(task)))
}

func failedStops(task *object.VolumeTask) int {
	count, _ := strconv.Atoi(task.Annotations[failedStopsAnnotation])
	return count
}

// withFailedStop returns a copy of a task that records one more stop in vain.
func withFailedStop(task *object.VolumeTask, failure string) *object.VolumeTask {
	task = task.DeepCopy()
	metav1.SetMetaDataAnnotation(&task.ObjectMeta, failedStopsAnnotation, strconv.Itoa(failedStops(task)+1))
	metav1.SetMetaDataAnnotation(&task.ObjectMeta, stopFailureAnnotation, failure)
	return task
}

// whyBacksOff says why a task in StepWait does not stop its Pods again yet, or returns "".
func (p *pass) whyBacksOff(task *object.VolumeTask) string {
	if failedStops(task) == 0 {
		return ""
	}
	next := task.Spec.StepSince.Add(stopBackoff.Delay(failedStops(task)))
	if !p.now.Before(next) {
		return ""
	}
	const text = "the next attempt is at %s, because the last one has failed: %s"
	return fmt.Sprintf(text, next.UTC().Format(time.RFC3339), task.Annotations[stopFailureAnnotation])
}
