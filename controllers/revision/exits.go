package revision

import (
	"cmp"
	"iter"
	"slices"
	"syscall"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// maxExitsPerWorkload limits the work for a workload whose Pods all crash.
const maxExitsPerWorkload = 20

// Exits implements verdict.Facts.
func (c *collector) Exits() (facts []verdict.Fact) {
	for _, e := range c.Expected {
		if workload := objectOf(c, e.Subject); workload != nil && e.IsLongRunning() {
			facts = append(facts, c.exitsOf(workload, e)...)
		}
	}
	return facts
}

func (c *collector) exitsOf(workload object.Object, e object.Expectation) (facts []verdict.Fact) {
	for pod := range upToDatePods(c, workload) {
		if pod.DeletionTimestamp != nil || podstatus.PodFinished(pod) {
			continue
		}
		for _, container := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
			last := cmp.Or(container.State.Terminated, container.LastTerminationState.Terminated)
			hasCompleted := container.State.Running == nil && container.Ready
			if last != nil && last.Reason != provision.StoppedForCopy && !hasCompleted {
				f := c.exitFact(workload, pod, &container, last)
				f.Exit.IsNew = e.New
				facts = append(facts, f)
			}
		}
		if len(facts) >= maxExitsPerWorkload {
			break
		}
	}
	return facts
}

func (c *collector) exitFact(
	workload object.Object, pod *corev1.Pod, container *corev1.ContainerStatus, last *corev1.ContainerStateTerminated,
) verdict.Fact {
	trace, stopped := c.health.Trace(workload), dockeropts.StoppedContainer(pod)
	exit := &verdict.Exit{
		Code:         last.ExitCode,
		Restarts:     container.RestartCount,
		IsFinal:      stopped != nil && stopped.Name == container.Name,
		IsKilled:     isKilled(last),
		IsDown:       trace.Root.State.IsFailing() && !trace.IsAtNode(),
		CouldStartAt: readyToStartAt(pod),
		StartedAt:    cmp.Or(last.StartedAt.Time, last.FinishedAt.Time),
		EndedAt:      last.FinishedAt.Time,
		Neighbors:    verdict.Neighbors(c.health.AffectedNeighbors(workload)),
	}
	if c.rev.IsObserved() {
		exit.Neighbors = verdict.Neighbors(c.health.AllNeighbors(workload, pod))
	}
	f := verdict.Fact{Object: workload, Subject: object.SubjectOf(workload), Basis: verdict.Observed}
	f.Pod, f.Exit = pod, exit
	f.Text = func() string { return c.health.Explain(health.RefOf(workload)).Cause }
	if running := container.State.Running; running != nil {
		exit.RunningSince = running.StartedAt.Time
		if !exit.IsDown {
			f.Text = func() string { return c.health.CrashText(workload, pod, container) }
		}
	}
	return f
}

// isKilled reports whether a container has ended on one of the signals that `docker stop` sends.
func isKilled(exit *corev1.ContainerStateTerminated) bool {
	const signalBase = 128
	signal := syscall.Signal(exit.ExitCode - signalBase)
	return exit.Reason != "OOMKilled" && (signal == syscall.SIGTERM || signal == syscall.SIGKILL)
}

// readyToStartAt returns since when the containers of a Pod could run.
func readyToStartAt(pod *corev1.Pod) time.Time {
	if dockeropts.RestartsInPlace(pod) { // each crash may give it a new network
		return pod.CreationTimestamp.Time
	}
	return podstatus.PodCondition(pod, corev1.PodReadyToStartContainers).LastTransitionTime.Time
}

// upToDatePods yields the Pods that have a workload's newest template. A declared Pod yields itself.
func upToDatePods(r state.Reader, workload object.Object) iter.Seq[*corev1.Pod] {
	return func(yield func(*corev1.Pod) bool) {
		if pod, isBare := workload.(*corev1.Pod); isBare {
			if !awaitsReplacement(pod) {
				yield(pod)
			}
			return
		}
		for pod, owner := range tables.PodsOf(r, workload) {
			if isUpToDate(workload, owner, pod) && !yield(pod) {
				return
			}
		}
	}
}

// isUpToDate is like object.IsUpToDate, but false while a Deployment has no Pod of its template, as when it waits for
// an image. Its newest rollout is then that of an earlier commit, whose crashes say nothing about this one.
func isUpToDate(workload, owner object.Object, pod *corev1.Pod) bool {
	d, isDeployment := workload.(*appsv1.Deployment)
	if isDeployment && (d.Status.ObservedGeneration < d.Generation || d.Status.UpdatedReplicas == 0) {
		return false
	}
	return object.IsUpToDate(workload, owner, pod)
}
