package node

import (
	"syscall"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// exitCodeKilled is how the engine reports SIGKILL.
const exitCodeKilled = 128 + int(syscall.SIGKILL)

// reportIgnoredSignals records an Event for each container of a deleted Pod that the engine had to kill.
func (s *podStopper) reportIgnoredSignals(pod *corev1.Pod, o *observedState) {
	for c := range containers(pod) {
		last := o.latest(c.Name)
		if last == nil {
			continue
		}
		grace, isOverdue := s.overdueStops.LoadAndDelete(last.ID)
		wasKilled := last.State == runtime.Exited && last.ExitCode == exitCodeKilled && !last.OOMKilled
		if isOverdue && wasKilled {
			message := wording.For(pod).Text(wording.StopSignalIgnored, c.Name, grace)
			s.recorder.Warning(pod, c.Name, string(wording.StopSignalIgnored), message)
		}
	}
}
