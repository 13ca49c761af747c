package tables

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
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
	return wording.For(pod).Event(last.Reason, object.EventWithoutOutput(last.Reason, last.Message))
}
