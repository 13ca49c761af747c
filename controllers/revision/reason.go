package revision

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// worst names a Pod that keeps a workload from being available and says why, or returns "". It prefers a stuck Pod to
// one that is still starting. Only Pods of the newest template count, since the others are being replaced.
func worst(r state.Reader, workload object.Object) string {
	var found *corev1.Pod
	for pod, maker := range tables.PodsOf(r, workload) {
		switch {
		case !lacking(pod) || !object.IsNewest(workload, maker, pod):
		case stuck(pod) != "":
			return fmt.Sprintf("Pod %s: %s", pod.Name, reason(r, pod))
		case found == nil && reason(r, pod) != "":
			found = pod
		}
	}
	if found == nil {
		return ""
	}
	return fmt.Sprintf("Pod %s: %s", found.Name, reason(r, found))
}

// reason returns why a Pod is not ready: why it is stuck, or why its probe fails. It returns "" if the Pod simply has
// not started yet.
func reason(r state.Reader, pod *corev1.Pod) string {
	why := stuck(pod)
	switch {
	case slices.ContainsFunc(pod.Status.ContainerStatuses, runsUnready):
		return join(cmp.Or(why, "running, not ready"), probeWords(r, pod))
	case why != "" && killedByProbe(r, pod): // Otherwise the probe fails only because the container has ended.
		return join(why, probeWords(r, pod))
	}
	return why
}

// runsUnready reports whether a container is running but not ready.
func runsUnready(c corev1.ContainerStatus) bool { return c.State.Running != nil && !c.Ready }

// killedByProbe reports whether an agent stopped a container of the Pod because a probe failed.
func killedByProbe(r state.Reader, pod *corev1.Pod) bool {
	for e := range state.ListBy(r, tables.EventsByObject, string(pod.UID)) {
		if e.Reason == "Killing" && strings.Contains(e.Message, " probe, ") {
			return true
		}
	}
	return false
}

// unhealthy is the reason of Events about failed probes.
const unhealthy = "Unhealthy"

// probeWords returns the last failure of the Pod's probes in one line, or "" if none has failed.
func probeWords(r state.Reader, pod *corev1.Pod) string {
	var last *corev1.Event
	for e := range state.ListBy(r, tables.EventsByObject, string(pod.UID)) {
		if e.Reason == unhealthy && (last == nil || last.LastTimestamp.Before(&e.LastTimestamp)) {
			last = e
		}
	}
	if last == nil {
		return ""
	}
	return strings.Join(strings.Fields(last.Message), " ")
}

// stuck returns why a Pod will not become ready by itself, or "" if it may.
func stuck(pod *corev1.Pod) string {
	trouble := object.PodTrouble(pod)
	why := trouble.Why()
	switch {
	case trouble.Severity == object.Unscheduled:
		return cmp.Or(why, "not scheduled")
	case trouble.Looping:
		return join(object.CrashLoop, why)
	}
	return why
}

func join(reason, message string) string {
	if reason == "" || message == "" {
		return reason + message
	}
	return reason + ": " + message
}
