package endpoints

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
)

// standbyAddresses returns the Pods that a cutover keeps from getting traffic. There are none if no other Pod serves.
func standbyAddresses(pods []*corev1.Pod) map[string]bool {
	if !slices.ContainsFunc(pods, podcontrol.IsStandby) {
		return nil
	}
	isLive := func(pod *corev1.Pod) bool {
		ports, _ := listening.ReachablePorts(pod)
		return !podcontrol.IsStandby(pod) && (podcontrol.MayWork(pod) || podcontrol.Active(pod) && len(ports) > 0)
	}
	if !slices.ContainsFunc(pods, isLive) {
		return nil
	}
	standby := map[string]bool{}
	for _, pod := range pods {
		if podcontrol.IsStandby(pod) && podcontrol.Active(pod) {
			standby[pod.Status.PodIP] = true
		}
	}
	return standby
}

// markStandby publishes the Pods on standby like those that are terminating, so nodes fall back to them by themselves.
func markStandby(standby map[string]bool, groups []portGroup) {
	for _, group := range groups {
		for i := range group.endpoints {
			if e := &group.endpoints[i]; standby[e.Addresses[0]] {
				e.Conditions.Ready, e.Conditions.Terminating = new(false), new(true)
			}
		}
	}
}
