package node

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// backoffResetAfter is how long a container must run before its earlier crashes are forgotten.
	backoffResetAfter = 10 * time.Minute
)

// restartSchedule says how the delay between the restarts of a container grows. The first restart is immediate.
type restartSchedule struct {
	backoff.Exponential
	resetAfter time.Duration // how long the container must run before its earlier crashes are forgotten
}

var (
	kubernetesRestarts = restartSchedule{runtime.ContainerBackoff, backoffResetAfter}
	// dockerRestarts has Docker's numbers. Its first delay is 100 ms, which the agent needs to notice the exit.
	dockerRestarts = restartSchedule{
		Exponential: backoff.Exponential{First: 200 * time.Millisecond, Max: time.Minute},
		resetAfter:  10 * time.Second,
	}
)

func restartScheduleOf(pod *corev1.Pod) restartSchedule {
	if dockeropts.RestartsInPlace(pod) {
		return dockerRestarts
	}
	return kubernetesRestarts
}

// restartBackoff delays a container's restarts. With the zero value, the container restarts immediately.
type restartBackoff struct {
	Delay      time.Duration
	ResetAfter time.Duration // a run of this length cancels the delay; 0 means never
}

// next returns the back-off that follows b, after the restart of a container instance that ran for the given time.
func (s restartSchedule) next(b restartBackoff, ran time.Duration) restartBackoff {
	return restartBackoff{Delay: s.Next(b.delayAfter(ran)), ResetAfter: s.resetAfter}
}

// delayAfter returns how long to wait between the exit of a container instance that ran for the given time and its
// restart.
func (b restartBackoff) delayAfter(ran time.Duration) time.Duration {
	if b.ResetAfter > 0 && ran >= b.ResetAfter {
		return 0
	}
	return b.Delay
}

// restore estimates the back-off that a container had reached before the agent restarted. It uses the gap between the
// container's last two instances.
func (s restartSchedule) restore(previous, latest *containerInstance) restartBackoff {
	if latest == nil || latest.Attempt == 0 {
		return restartBackoff{}
	}
	b := s.next(restartBackoff{}, 0)
	if previous == nil || latest.Started.IsZero() || previous.Finished.IsZero() {
		return b
	}
	for gap := latest.Started.Sub(previous.Finished); gap >= b.Delay && b.Delay < s.Max; {
		b = s.next(b, 0)
	}
	return b
}
