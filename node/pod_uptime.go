package node

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/uptime"
)

// isUnproven reports whether a ready Pod may still turn out not to work: a container has only just started, or its
// liveness probe has never succeeded.
func isUnproven(pod *corev1.Pod, o *observedState) bool {
	if object.IsJobPod(pod) {
		return false
	}
	for c := range containers(pod) {
		last := o.latest(c.Name)
		hasBothProbes := c.LivenessProbe != nil && c.ReadinessProbe != nil
		if hasBothProbes && last.alive() && !o.healthOf(last).Live && !reportedAsWorking(&o.LastStatus, last) {
			return true
		}
	}
	return missingUptime(pod, o) > 0
}

// missingUptime returns how much longer the running containers without a probe must stay up before the Pod counts as
// working, or 0. A liveness probe does not count, because readiness does not wait for it.
func missingUptime(pod *corev1.Pod, o *observedState) (missing time.Duration) {
	if object.IsJobPod(pod) {
		return 0 // only its result counts
	}
	for c := range containers(pod) {
		last := o.latest(c.Name)
		hasProbe := c.ReadinessProbe != nil || c.StartupProbe != nil
		if !last.alive() || hasProbe || last.HealthCheck != nil || reportedAsWorking(&o.LastStatus, last) {
			continue
		}
		if o.exitAnnounced(last) {
			return uptime.Minimum // a one-shot container stays ready until its exit code is known
		}
		age := max(o.Now.Sub(last.Started), o.Now.Sub(last.ObservedAt)) // the clock may have been set back
		missing = max(missing, uptime.Minimum-age)
	}
	return missing
}

// noteUnannouncedExits looks at the processes of the containers that do not count as working yet. Their uptime must not
// include the time that the engine takes to notice an exit (P15).
func (w *podWorker) noteUnannouncedExits() {
	o := w.observed
	for c := range containers(w.desired.Pod) {
		last := o.latest(c.Name)
		isUnconfirmed := last.alive() && !o.exitAnnounced(last) && !reportedAsWorking(&o.LastStatus, last)
		if isUnconfirmed && w.rt.HasExited(last.Container) {
			o.Exited[last.ID] = true
		}
	}
}

// reportedAsWorking reports whether a status, perhaps of an older agent, already counts an instance as working.
func reportedAsWorking(s *corev1.PodStatus, inst *containerInstance) bool {
	ready := findCondition(s, corev1.ContainersReady)
	return ready.Status == corev1.ConditionTrue && ready.Reason != uptime.ReasonJustStarted && inst.statusIn(s) != nil
}
