package dockeropts

import (
	"math"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
)

// ParseRestart returns how many times in a row the option restart lets a container restart after a failure.
func ParseRestart(value string) (retries int, ok bool) {
	switch value {
	case RestartNo:
		return 0, true
	case RestartOnFailure:
		return math.MaxInt, true
	}
	number, isLimited := strings.CutPrefix(value, RestartOnFailure+":")
	n, err := strconv.ParseUint(number, 10, 31)
	if n == 0 { // as in Docker
		return math.MaxInt, isLimited && err == nil
	}
	return int(n), isLimited && err == nil
}

// ForbidsRestart reports whether the option restart keeps a container stopped after it has exited by itself. retries is
// how many times in a row it was restarted.
func ForbidsRestart(p *corev1.Pod, container string, exitCode, retries int) bool {
	if len(p.Annotations) == 0 {
		return false
	}
	limit, ok := ParseRestart(p.Annotations[ContainerOptionKey(container, "restart")])
	return ok && (exitCode == 0 || retries >= limit)
}

// RestartsInPlace reports whether a Pod has the option restartInPlace.
func RestartsInPlace(p *corev1.Pod) bool {
	return p.Annotations[dockerOptionDomain+"restartInPlace"] == "true"
}

// IsOneShot reports whether a container has the option oneShot.
func IsOneShot(p *corev1.Pod, container string) bool {
	return len(p.Annotations) > 0 && p.Annotations[ContainerOptionKey(container, "oneShot")] == "true"
}

// IsCompleted reports whether all containers of a Pod have completed. Its node reports such a Pod as Ready, so that
// nothing waits for it or replaces it.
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
	return exit != nil && exit.ExitCode == 0 && IsOneShot(p, s.Name)
}

// StoppedContainer returns a container that should run, but has exited and is not restarted because of the option
// restart. It returns nil if there is none.
func StoppedContainer(p *corev1.Pod) *corev1.ContainerStatus {
	for i := range p.Status.ContainerStatuses {
		s := &p.Status.ContainerStatuses[i]
		exit := s.State.Terminated
		if exit != nil && !podstatus.PodFinished(p) && !HasCompleted(p, s) &&
			ForbidsRestart(p, s.Name, int(exit.ExitCode), int(s.RestartCount)) {
			return s
		}
	}
	return nil
}
