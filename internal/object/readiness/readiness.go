// Package readiness tells a Pod that has stopped being Ready from one that never was. Start at WasReady.
package readiness

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

// precision is that of the times in a status.
const precision = time.Second

// WasReady reports whether a running Pod that is not Ready has been Ready before. Its Ready condition then changed
// after everything else had started.
func WasReady(pod *corev1.Pod) bool {
	changed := podstatus.PodCondition(pod, corev1.PodReady).LastTransitionTime.Add(-precision)
	for _, c := range pod.Status.Conditions {
		isStart := c.Type == corev1.PodInitialized || c.Type == corev1.PodReadyToStartContainers
		if isStart && !changed.After(c.LastTransitionTime.Time) {
			return false
		}
	}
	for i := range pod.Status.ContainerStatuses {
		running := pod.Status.ContainerStatuses[i].State.Running
		if running != nil && !changed.After(running.StartedAt.Time) {
			return false
		}
	}
	return changed.After(pod.CreationTimestamp.Time)
}

// IsLastResort reports whether a Pod that is not Ready gets its Compose service's clients while no other is. It must
// have been healthy, and still listen. On a busy host, a healthcheck times out although the service works.
func IsLastResort(pod *corev1.Pod) bool {
	if pod.Labels[object.ComposeProjectLabel] == "" || pod.DeletionTimestamp != nil {
		return false
	}
	ready := podstatus.PodCondition(pod, corev1.PodReady)
	if ready.Status != corev1.ConditionFalse || ready.Reason == provision.StoppedForCopy {
		return false
	}
	ports, _ := listening.ReachablePorts(pod)
	return len(ports) > 0 && WasReady(pod)
}
