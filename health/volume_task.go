package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// taskGrace is how long a task may fail, or have no node, before it counts. Nodes retry.
	taskGrace = 30 * time.Second
	// stopGrace is how long a task's Pods may take to stop, and then how long they may stay down.
	stopGrace = 5 * time.Minute
	// progressStep is the precision of a task's progress, in percent. Each change is a new report.
	progressStep = 10
)

const (
	reasonTaskRunning    = "VolumeTaskRunning"
	reasonTaskFailing    = "VolumeTaskFailing"
	reasonTaskStuck      = "VolumeTaskStuck"
	reasonStoppedForTask = "StoppedForVolumeTask"
)

// judgeVolumeTask checks a transfer, or a backup that has stopped its Pods. The Backup has the results of other tasks.
func judgeVolumeTask(in *inputs, task *object.VolumeTask) verdict {
	if !task.Spec.Type.IsTransfer() && !task.HoldsClaim() || waitsForFirstPod(in, task) {
		return verdict{}
	}
	subject, claim := RefOf(task), volumes.NameOfClaim(in.view, task)
	v := newVerdict(subject, Progressing, reasonTaskRunning, DescribeTask(claim, task), describeCommand(subject))
	reason, deadline := taskDeadline(task)
	for _, name := range []string{task.Spec.Node, task.Spec.SourceNode} {
		if node := in.nodeNamed(name); node != nil && !object.NodeReady(node) {
			reason, deadline = reasonTaskStuck, in.now
			v.DependsOn = append(v.DependsOn, RefOf(node))
		}
	}
	if deadline.IsZero() || in.now.Before(deadline) {
		v.recheckAt = deadline
		return v
	}
	v.State, v.Reason, v.Since = Degraded, reason, deadline
	v.Advisory = !task.HoldsClaim() && !hasUnscheduledPod(in, task)
	if advice := volumes.RestoreAdvice(in.view, task); advice != "" {
		v.Steps[0].Text = strings.TrimSuffix(v.Steps[0].Text, ".") + ". " + advice
	} else if task.HoldsClaim() && volumes.TaskObstacle(task) == "" {
		v.Steps[0].Text += claim.Sprintf(", and no %s can start with it until then", wording.Pod)
	}
	return v
}

// taskDeadline returns when a task counts as failing if nothing changes, and why. The time is zero for never: a copy
// takes as long as it takes, and the Pods still run while a task waits for their budgets.
func taskDeadline(task *object.VolumeTask) (reason string, deadline time.Time) {
	since := task.Spec.StepSince.Time
	switch {
	case task.Status.Error != "" && task.Status.ErrorSince != nil:
		return reasonTaskFailing, task.Status.ErrorSince.Add(taskGrace)
	case task.Status.Error != "":
		return reasonTaskFailing, since.Add(taskGrace)
	case task.Spec.Step == object.StepPending:
		return reasonTaskStuck, since.Add(taskGrace)
	case task.HoldsClaim():
		return reasonTaskStuck, since.Add(stopGrace)
	}
	return "", time.Time{}
}

// DescribeTask says what a task does, how far it has come, and what is in its way.
func DescribeTask(claim wording.Ref, task *object.VolumeTask) string {
	text := fmt.Sprintf("%s %s", claim, volumes.DescribeTask(task))
	if total := task.Status.TotalBytes; total > 0 && task.Spec.Step == object.StepCopy {
		text += fmt.Sprintf(" (%d%% of %s)", task.Percent()/progressStep*progressStep, volumes.FormatBytes(total))
	}
	switch {
	case task.Status.Error != "":
		return withDetail(text+", but that fails", task.Status.Error)
	case task.Spec.Waiting != "":
		return withDetail(text+", but has to wait", task.Spec.Waiting)
	}
	return text
}

// waitsForFirstPod reports whether a transfer has not begun only because no Pod needs its unbound claim.
func waitsForFirstPod(in *inputs, task *object.VolumeTask) bool {
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](in.view, volumes.ClaimOfTask(task))
	return ok && claim.Spec.VolumeName == "" && task.Spec.Step == object.StepPending && task.Spec.Commit == "" &&
		!hasUnscheduledPod(in, task)
}

func hasUnscheduledPod(in *inputs, task *object.VolumeTask) bool {
	claim := volumes.ClaimOfTask(task)
	in.watch(Ref{Kind: kindClaim, Namespace: claim.Namespace, Name: claim.Name, Part: partPods})
	for pod := range state.ListBy(in.view, tables.PodsByClaim, claim.String()) {
		if pod.Spec.NodeName == "" {
			return true
		}
	}
	return false
}

// awaitedTask is the task that a Pod waits for, or is stopped for. The zero value means that there is none.
type awaitedTask struct {
	*object.VolumeTask
	verdict verdict
}

// worse returns the task with the worse health, or a if they are alike.
func (a awaitedTask) worse(b awaitedTask) awaitedTask {
	if b.verdict.State.Compare(a.verdict.State) > 0 {
		return b
	}
	return a
}

// taskAwaitedBy returns the task that holds a claim of a Pod or, if the Pod has no node, that transfers one.
func taskAwaitedBy(in *inputs, pod *corev1.Pod) (awaited awaitedTask) {
	for _, claim := range claimsOf(pod) {
		in.watch(Ref{Kind: kindClaim, Namespace: claim.Namespace, Name: claim.Name, Part: partTasks})
		key := state.Key{Namespace: claim.Namespace, Name: claim.Name}
		task := tables.HoldingTask(in.view, key)
		if task == nil && pod.Spec.NodeName == "" {
			task = tables.Transfer(in.view, key)
		}
		if task != nil {
			awaited = awaited.worse(awaitedTask{task, judgeVolumeTask(in, task)})
		}
	}
	return awaited
}

// podHealth returns the health of an unscheduled Pod that waits for the task. It is as good as that of the task.
func (a awaitedTask) podHealth(h podHealth) podHealth {
	if a.verdict.State.IsFailing() {
		return podHealth{state: Down, reason: reasonUnschedulable, since: h.since, problem: h.problem}
	}
	return podHealth{state: Progressing, reason: reasonStarting, deadline: a.verdict.recheckAt}
}

// plannedStopEnd returns until when a workload may lack Pods because a task has stopped them, or the zero time. It is
// remembered, because the Pods start only after the task is gone.
func plannedStopEnd(in *inputs, pods *podSurvey) time.Time {
	switch task := pods.task; {
	case in.past.state().IsFailing() || task.verdict.State.IsFailing():
		return time.Time{}
	case task.VolumeTask != nil && task.HoldsClaim():
		return task.Spec.StepSince.Add(stopGrace)
	case pods.worst != nil && slices.ContainsFunc(pods.worst.Status.ContainerStatuses, wasStoppedForCopy):
		return pods.health.since.Add(stopGrace) // a short task may be gone before the Pod's status arrives
	}
	return in.past.plannedStopEnd
}

func wasStoppedForCopy(c corev1.ContainerStatus) bool {
	last := c.LastTerminationState.Terminated
	return last != nil && last.Reason == provision.StoppedForCopy
}

// FollowsPlannedStop reports whether a subject's problem comes from a workload that is stopped for a backup or a
// transfer, and whose time for that is not up.
func (c *Checks) FollowsPlannedStop(subject Ref) bool {
	isStopped := func(cause *Check) bool { return cause.Reason == reasonStoppedForTask }
	check := c.checks[subject]
	return check != nil && slices.ContainsFunc(c.pathToRoot(check, nil), isStopped)
}

// backupStopEnd returns until when a Pod may be unready because its node stops it for a backup, or the zero time.
func backupStopEnd(in *inputs, pod *corev1.Pod, h podHealth) time.Time {
	if h.reason != reasonNotReady {
		return time.Time{}
	}
	isStopped := slices.ContainsFunc(pod.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool {
		return c.State.Waiting != nil && c.State.Waiting.Reason == provision.StoppedForCopy
	})
	task := taskAwaitedBy(in, pod)
	isHeld := task.VolumeTask != nil && task.Spec.StopPods
	if task.verdict.State.IsFailing() || !isStopped && !isHeld {
		return time.Time{}
	}
	return h.since.Add(stopGrace)
}

// explain returns v with the task as its cause, if there is one.
func (a awaitedTask) explain(v verdict) verdict {
	if a.VolumeTask != nil {
		v.DependsOn = append(v.DependsOn, RefOf(a.VolumeTask))
	}
	return v
}
