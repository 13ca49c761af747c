package object

import corev1 "k8s.io/api/core/v1"

// IsCompleted reports whether all containers of a Pod have the option oneShot, and have exited with 0. Such a Pod is
// not Ready, but nothing is wrong with it, and nothing needs to wait for it.
func IsCompleted(p *corev1.Pod) bool {
	for i := range p.Status.ContainerStatuses {
		if !HasCompleted(p, &p.Status.ContainerStatuses[i]) {
			return false
		}
	}
	return len(p.Status.ContainerStatuses) > 0
}

// HasCompleted reports whether a container has the option oneShot, and has exited with 0.
func HasCompleted(p *corev1.Pod, s *corev1.ContainerStatus) bool {
	exit := s.State.Terminated
	return exit != nil && exit.ExitCode == 0 && p.Annotations[ContainerOptionKey(s.Name, "oneShot")] == "true"
}
