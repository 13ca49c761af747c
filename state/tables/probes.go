package tables

import (
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/containeroutput"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
)

// LastProbeFailure returns the last failure of a Pod's probes, or "" if none has failed. It omits the probe's output,
// which may contain secrets.
func LastProbeFailure(r state.Reader, pod *corev1.Pod) string {
	var last *corev1.Event
	for e := range state.ListBy(r, EventsByObject, string(pod.UID)) {
		if e.Reason == "Unhealthy" && (last == nil || last.LastTimestamp.Before(&e.LastTimestamp)) {
			last = e
		}
	}
	if last == nil {
		return ""
	}
	return wording.For(pod).Event(last.Reason, containeroutput.EventWithoutOutput(last.Reason, last.Message))
}

// actionProbeRestart is the action that agents set on a Killing Event whose cause is a failed probe.
const actionProbeRestart = "RestartAfterFailedProbe"

// isLegacyProbeRestart recognizes a probe restart by the Event's message. It is needed for agents that predate
// actionProbeRestart.
func isLegacyProbeRestart(e *corev1.Event) bool {
	return e.Action == "" && strings.Contains(e.Message, " probe, ")
}

// KilledByProbe reports whether an agent stopped a container of the Pod because a probe failed.
func KilledByProbe(r state.Reader, pod *corev1.Pod) bool {
	for e := range state.ListBy(r, EventsByObject, string(pod.UID)) {
		if e.Reason == "Killing" && (e.Action == actionProbeRestart || isLegacyProbeRestart(e)) {
			return true
		}
	}
	return false
}
