package health

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
)

// CrashGrace is how long a new container may crash before that fails its commit. What it needs may still be starting.
const CrashGrace = 10 * time.Second

// willNotRecover reports whether an up-to-date Pod of a workload has stopped permanently, or still fails after it has
// had its time to start.
func (c *Comparison) willNotRecover(workload object.Object) bool {
	for pod, creator := range podsOf(c.snapshot.view, workload) {
		isCurrent := creator == nil || object.IsUpToDate(workload, creator, pod)
		if !isCurrent || pod.DeletionTimestamp != nil || podstatus.PodFinished(pod) {
			continue
		}
		if dockeropts.StoppedContainer(pod) != nil {
			return true
		}
		if c.keepsCrashing(pod) || c.staysUnhealthy(pod) {
			return !c.awaitsDependency(RefOf(workload))
		}
	}
	return false
}

// keepsCrashing reports whether a Pod has crashed again after its start period, and after all other Pods had started.
func (c *Comparison) keepsCrashing(pod *corev1.Pod) bool {
	graceEnd := latest(c.activatedAt, readyToStartAt(pod)).Add(max(CrashGrace, startPeriod(pod)))
	for _, container := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		last := cmp.Or(container.State.Terminated, container.LastTerminationState.Terminated)
		isDown := container.State.Running == nil && !container.Ready
		if !isDown || last == nil || container.RestartCount < 2 {
			continue
		}
		attempt := cmp.Or(last.StartedAt.Time, last.FinishedAt.Time)
		if !attempt.Before(graceEnd) && attempt.After(c.LastStart()) {
			return true
		}
	}
	return false
}

// readyToStartAt returns since when the containers of a Pod could run.
func readyToStartAt(pod *corev1.Pod) time.Time {
	if dockeropts.RestartsInPlace(pod) { // each crash may give it a new network
		return pod.CreationTimestamp.Time
	}
	return podstatus.PodCondition(pod, corev1.PodReadyToStartContainers).LastTransitionTime.Time
}

// startPeriod returns how long the startup probes and Compose's start_period expect a Pod not to work.
func startPeriod(pod *corev1.Pod) time.Duration {
	var seconds int64
	for c := range podspec.Containers(&pod.Spec) {
		seconds = max(seconds, startupProbeSeconds(c))
		options, _ := dockeropts.ContainerOptionsOf(pod.Annotations, c.Name)
		if check := options.HealthCheck; check != nil {
			seconds = max(seconds, int64(check.StartPeriodSeconds))
		}
	}
	return object.Seconds(seconds)
}

// staysUnhealthy reports whether a Pod's healthcheck has used up its retries since all other Pods had started.
func (c *Comparison) staysUnhealthy(pod *corev1.Pod) bool {
	if classifyPod(pod).reason != reasonNotReady {
		return false
	}
	allowed, ok := timeToPassCheck(c.snapshot.inputs, pod)
	return ok && c.hasPassed(latest(lastStart(pod), c.LastStart()).Add(allowed))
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
