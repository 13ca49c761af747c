package health

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/conceal"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/uptime"
)

// CrashGrace is how long a new container may crash before that fails its commit. What it needs may still be starting.
const CrashGrace = 10 * time.Second

// willNotRecover reports whether an up-to-date Pod of a workload has stopped permanently, or keeps crashing. One that
// is alive but unhealthy gets the whole deadline, because it may be migrating.
func (c *Comparison) willNotRecover(workload object.Object) bool {
	for pod, creator := range podsOf(c.snapshot.view, workload) {
		isCurrent := creator == nil || object.IsUpToDate(workload, creator, pod)
		if !isCurrent || pod.DeletionTimestamp != nil || podstatus.PodFinished(pod) {
			continue
		}
		if dockeropts.StoppedContainer(pod) != nil {
			return true
		}
		if c.keepsCrashing(pod, RefOf(workload)) {
			return !c.awaitsDependency(RefOf(workload))
		}
	}
	return false
}

// keepsCrashing reports whether a Pod has crashed again after the Pods of all other workloads had started.
func (c *Comparison) keepsCrashing(pod *corev1.Pod, workload Ref) bool {
	graceEnd := latest(c.activatedAt, readyToStartAt(pod)).Add(CrashGrace)
	for _, container := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		last := cmp.Or(container.State.Terminated, container.LastTerminationState.Terminated)
		isDown := container.State.Running == nil && !container.Ready
		isCrashing := isDown || c.snapshot.now.Before(c.recoveredAt(&container))
		if !isCrashing || last == nil || container.RestartCount < 2 {
			continue
		}
		attempt := cmp.Or(last.StartedAt.Time, last.FinishedAt.Time)
		if !attempt.Before(graceEnd) && attempt.After(c.lastStartExcept(workload)) {
			return true
		}
	}
	return false
}

// recoveredAt returns when a running container that has crashed since the commit counts as working: when it has clearly
// outlived its last run. It is zero for other containers.
func (c *Comparison) recoveredAt(container *corev1.ContainerStatus) time.Time {
	running, last := container.State.Running, container.LastTerminationState.Terminated
	if running == nil || lastExitCode(container) == 0 || !last.StartedAt.After(c.activatedAt.Add(-time.Second)) {
		return time.Time{}
	}
	lastRun := last.FinishedAt.Sub(last.StartedAt.Time)
	return running.StartedAt.Add(min(2*lastRun, readinessGrace) + uptime.Minimum)
}

// RecentCrash is an affected workload that is up now, but may be between two crashes.
type RecentCrash struct {
	Workload object.Object
	Text     string
	Repeated bool // it has crashed more than once
	Lasting  bool // waiting would not help
}

// RecentCrashes returns the workloads with a container that has crashed since the commit, and has yet to recover.
func (c *Comparison) RecentCrashes() (found []RecentCrash) {
	s := c.snapshot
	for _, e := range c.baseline.Expected {
		workload := objectOf(s.view, Ref(e.Subject))
		if workload == nil || !isLongRunning(Ref(e.Subject)) {
			continue
		}
		pod, container := c.findRecentCrash(workload)
		if pod == nil {
			continue
		}
		text := s.name(Ref(e.Subject)).String() + ": " + crashText(pod, container)
		found = append(found, RecentCrash{
			Workload: workload,
			Text:     conceal.Message(s.view, text, workload, pod),
			Repeated: container.RestartCount > 1,
			Lasting:  !e.New && c.willNotRecover(workload),
		})
	}
	return found
}

func (c *Comparison) findRecentCrash(workload object.Object) (*corev1.Pod, *corev1.ContainerStatus) {
	for pod := range podsOf(c.snapshot.view, workload) {
		for i := range pod.Status.ContainerStatuses {
			container := &pod.Status.ContainerStatuses[i]
			if pod.DeletionTimestamp == nil && !c.hasPassed(c.recoveredAt(container)) {
				return pod, container
			}
		}
	}
	return nil, nil
}

// readyToStartAt returns since when the containers of a Pod could run.
func readyToStartAt(pod *corev1.Pod) time.Time {
	if dockeropts.RestartsInPlace(pod) { // each crash may give it a new network
		return pod.CreationTimestamp.Time
	}
	return podstatus.PodCondition(pod, corev1.PodReadyToStartContainers).LastTransitionTime.Time
}

// awaitsDependency reports whether a workload may fail only because another Pod has not opened its port yet. A Secret
// may hold the address, so the other workloads of the commit count too, but not for as long.
func (c *Comparison) awaitsDependency(workload Ref) bool {
	s := c.snapshot
	for _, dependency := range s.checkOf(workload).DependsOn {
		svc, ok := objectOf(s.view, dependency).(*corev1.Service)
		if ok && c.isAnyStarting(backendsOf(s.inputs, svc), creationGrace) {
			return true
		}
	}
	for _, e := range c.baseline.Expected {
		other := Ref(e.Subject)
		mayListen := isLongRunning(other) && (e.New || len(e.Opened) > 0)
		if mayListen && other != workload && c.isAnyStarting(readyPodsOf(s.inputs, other, nil), readinessGrace) {
			return true
		}
	}
	return false
}

// isAnyStarting reports whether a Pod is Ready only because it has no probe, and may still open its first port.
func (c *Comparison) isAnyStarting(pods []*corev1.Pod, grace time.Duration) bool {
	return slices.ContainsFunc(pods, func(pod *corev1.Pod) bool {
		sockets, _, known := listening.Of(pod)
		isClosed := known && !slices.ContainsFunc(sockets, isReachable)
		return isClosed && lacksProbe(pod) && !c.hasPassed(lastStart(pod).Add(grace))
	})
}

// hasPassed reports whether a time has been reached. If not, RecheckAt is no later.
func (c *Comparison) hasPassed(t time.Time) bool {
	s := c.snapshot
	if s.now.Before(t) {
		s.recheckAt = earliest(s.recheckAt, t)
		return false
	}
	return true
}
