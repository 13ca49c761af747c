package health

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/readiness"
)

// readinessDeadline returns when a running Pod should be Ready.
func readinessDeadline(pod *corev1.Pod) time.Time {
	return lastStart(pod).Add(timeToStart(pod) + readinessGrace)
}

// timeToStart returns how long the probes or the health checks of a Pod allow it to take.
func timeToStart(pod *corev1.Pod) time.Duration {
	var allowed int64 // seconds
	for c := range podspec.Containers(&pod.Spec) {
		allowed = max(allowed, secondsToStart(pod, c))
	}
	const limit = 30 * 24 * 60 * 60 // keeps the duration from overflowing
	return time.Duration(min(allowed, limit)) * time.Second
}

// usualStartLimit returns how long a Pod may take to start, judging by the Pods before it.
func usualStartLimit(e object.Expectation) time.Duration {
	return min(2*time.Duration(e.StartSeconds)*time.Second, creationGrace)
}

// startupProbeSeconds returns how long a container's startup probe may fail, or 0 if it has none.
func startupProbeSeconds(c *corev1.Container) int64 {
	p := c.StartupProbe
	if p == nil {
		return 0
	}
	return int64(p.InitialDelaySeconds) + int64(p.PeriodSeconds)*int64(p.FailureThreshold)
}

// secondsToStart returns how long the probes or the health check of a container allow it to take.
func secondsToStart(pod *corev1.Pod, c *corev1.Container) (seconds int64) {
	seconds = startupProbeSeconds(c)
	options, _ := dockeropts.ContainerOptionsOf(pod.Annotations, c.Name)
	switch check, p := options.HealthCheck, c.ReadinessProbe; {
	case check != nil && p != nil: // as long as Docker says "starting"
		seconds += int64(check.StartPeriodSeconds) + int64(p.PeriodSeconds)*int64(p.FailureThreshold)
	case check != nil:
		seconds += int64(check.StartPeriodSeconds) + int64(check.IntervalSeconds)*int64(max(check.Retries, 1))
	case p != nil:
		seconds += int64(p.InitialDelaySeconds) + int64(p.PeriodSeconds)*int64(p.SuccessThreshold)
	}
	return seconds
}

// classify returns the health of a Pod now. It allows more time to a Pod whose start is known to be slow.
func classify(in *inputs, pod *corev1.Pod) podHealth {
	h := classifyPod(pod)
	if in.now.Before(h.deadline) {
		h.state, h.reason = Progressing, reasonStarting
	} else {
		h.deadline = time.Time{}
	}
	if deadline := backupStopEnd(in, pod, h); in.now.Before(deadline) {
		h.state, h.reason = Progressing, reasonStarting
		h.deadline = deadline
	}
	if since, slow := slowStart(in, pod, h.reason); slow && in.now.Before(since.Add(creationGrace)) {
		h.state, h.reason, h.deadline = Progressing, reasonStarting, since.Add(creationGrace)
	}
	return h
}

// slowStart reports whether a Pod waits for a new machine or is in the start period of its image, and since when.
// Only the node knows that period. It reports no failed check before the period is over.
func slowStart(in *inputs, pod *corev1.Pod, reason string) (since time.Time, slow bool) {
	switch {
	case reason == reasonUnschedulable:
		return pod.CreationTimestamp.Time, anyPoolGrows(in)
	case reason == reasonNotReady && !readiness.WasReady(pod) && mayUseImageCheck(pod):
		return lastStart(pod), lastProbeFailure(in, pod) == nil
	}
	return time.Time{}, false
}

func mayUseImageCheck(pod *corev1.Pod) bool {
	for c := range podspec.Containers(&pod.Spec) {
		options, _ := dockeropts.ContainerOptionsOf(pod.Annotations, c.Name)
		if options.HealthCheck != nil && c.ReadinessProbe == nil {
			return true
		}
	}
	return false
}
