package sched

import corev1 "k8s.io/api/core/v1"

// toleratesByClass reports whether a Pod tolerates a taint without saying so. As in Kubernetes, a node that is short of
// memory turns away only BestEffort Pods.
func toleratesByClass(p *corev1.Pod, taint *corev1.Taint) bool {
	return taint.Key == corev1.TaintNodeMemoryPressure && taint.Effect == corev1.TaintEffectNoSchedule && !bestEffort(p)
}

// bestEffort reports whether no container of a Pod has a request or a limit for cpu or memory.
func bestEffort(p *corev1.Pod) bool {
	asks := func(list corev1.ResourceList) bool {
		cpu, memory := list[corev1.ResourceCPU], list[corev1.ResourceMemory]
		return cpu.Sign() > 0 || memory.Sign() > 0
	}
	for _, containers := range [][]corev1.Container{p.Spec.Containers, p.Spec.InitContainers} {
		for i := range containers {
			if r := &containers[i].Resources; asks(r.Requests) || asks(r.Limits) {
				return false
			}
		}
	}
	return true
}
