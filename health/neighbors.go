package health

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/conceal"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/times"
)

// Neighbors describes the other workloads that a Pod may need.
type Neighbors struct {
	LastStart    time.Time // when the last of them became ready, opened a port, or finished as a Job
	OpeningUntil time.Time // until when one that has no probe may still open its first port
	AreUnready   bool      // one of them lacks Pods, and is not crashing because of this commit
}

// AffectedNeighbors returns the Neighbors of a workload among what the commit affects, and what that depends on.
func (c *Comparison) AffectedNeighbors(workload object.Object) Neighbors {
	own := RefOf(workload)
	return Neighbors{LastStart: c.lastStartExcept(own), OpeningUntil: c.openingUntil(own)}
}

// AllNeighbors is like AffectedNeighbors, but adds the workload's namespace and the Services that its Pod names. A Pod
// that is running says little about what it needs, and a Secret may hold the address.
func (c *Comparison) AllNeighbors(workload object.Object, pod *corev1.Pod) Neighbors {
	s, n := c.snapshot, c.AffectedNeighbors(workload)
	others := slices.Collect(workloadsIn(s.view, workload.GetNamespace()))
	for _, used := range c.UsedWorkloads(pod) {
		others = append(others, objectOf(s.view, used))
	}
	for _, other := range others {
		ref := RefOf(other)
		wasDown := slices.Contains(c.baseline.Unaffected, object.BaselineID(other))
		if ref == RefOf(workload) || !isLongRunning(ref) || wasDown {
			continue
		}
		lastStart, isUnready := c.startOf(other)
		n.LastStart, n.AreUnready = times.Later(n.LastStart, lastStart), n.AreUnready || isUnready
	}
	return n
}

// startOf returns when the last Pod of a workload started, and whether it has none that is ready although it should.
func (c *Comparison) startOf(workload object.Object) (last time.Time, isUnready bool) {
	hasReady := false
	for pod := range podsOf(c.snapshot.view, workload) {
		switch {
		case c.isInCrashLoop(RefOf(workload), pod):
			return time.Time{}, false
		case podstatus.PodReady(pod):
			last, hasReady = times.Later(last, WorkingSince(pod)), true
		case !podstatus.PodFinished(pod):
			isUnready = true
		}
	}
	return last, isUnready && !hasReady
}

// isInCrashLoop reports whether a Pod of an affected workload has kept crashing since the commit converged. Its starts
// excuse nobody: otherwise two workloads with the same fault would excuse each other.
func (c *Comparison) isInCrashLoop(workload Ref, pod *corev1.Pod) bool {
	if c.convergedAt.IsZero() || c.baseline.Expectation(object.Subject(workload)).Kind == "" {
		return false
	}
	return slices.ContainsFunc(pod.Status.ContainerStatuses, func(container corev1.ContainerStatus) bool {
		last := container.LastTerminationState.Terminated
		return lastExitCode(&container) != 0 && last.StartedAt.After(c.convergedAt)
	})
}

// UsedWorkloads returns the workloads behind the Services that a Pod's settings name.
func (c *Comparison) UsedWorkloads(pod *corev1.Pod) (workloads []Ref) {
	for _, service := range servicesUsedBy(c.snapshot.view, pod) {
		workloads = append(workloads, c.WorkloadsOf(service)...)
	}
	return workloads
}

// WorkloadsOf returns the workloads that a Service selects, or nil for another subject.
func (c *Comparison) WorkloadsOf(service Ref) []Ref {
	if svc, ok := objectOf(c.snapshot.view, service).(*corev1.Service); ok {
		return selectedWorkloads(c.snapshot.inputs, svc)
	}
	return nil
}

// openingUntil returns until when a workload may fail only because another Pod has not opened its port yet. A Secret
// may hold the address, so the other workloads of the commit count too, but not for as long.
func (c *Comparison) openingUntil(workload Ref) (until time.Time) {
	s := c.snapshot
	for _, dependency := range s.checkOf(workload).DependsOn {
		if svc, ok := objectOf(s.view, dependency).(*corev1.Service); ok {
			until = times.Later(until, firstPortDeadline(backendsOf(s.inputs, svc), creationGrace))
		}
	}
	for _, e := range c.baseline.Expected {
		other := Ref(e.Subject)
		mayListen := isLongRunning(other) && (e.New || len(e.Opened) > 0)
		if mayListen && other != workload {
			until = times.Later(until, firstPortDeadline(readyPodsOf(s.inputs, other, nil), readinessGrace))
		}
	}
	return until
}

// firstPortDeadline returns until when a Pod that is Ready only because it has no probe may open its first port.
func firstPortDeadline(pods []*corev1.Pod, grace time.Duration) (until time.Time) {
	for _, pod := range pods {
		if isSilent(pod) {
			until = times.Later(until, lastStart(pod).Add(grace))
		}
	}
	return until
}

// isSilent reports whether a Pod has no probe, and is known to accept no connections.
func isSilent(pod *corev1.Pod) bool {
	sockets, _, known := listening.Of(pod)
	return known && podspec.LacksProbe(pod) && !slices.ContainsFunc(sockets, listening.IsReachable)
}

// CrashText says how a container of a workload has crashed, without encrypted values.
func (c *Comparison) CrashText(workload object.Object, pod *corev1.Pod, container *corev1.ContainerStatus) string {
	text := c.snapshot.name(RefOf(workload)).String() + ": " + crashText(pod, container)
	return conceal.Message(c.snapshot.view, text, workload, pod)
}
