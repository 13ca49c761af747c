package node

import (
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

const (
	// The delay between restarts or image pulls doubles from firstBackoff up to maxBackoff. Both are Kubernetes'
	// numbers.
	firstBackoff = 10 * time.Second
	maxBackoff   = 5 * time.Minute
	// backoffResetAfter is how long a container must run before its earlier crashes are forgotten.
	backoffResetAfter = 10 * time.Minute
	// The delay between retries of calls to the engine and to servers doubles from firstRetry up to maxRetry. This
	// delay is shorter because the engine and the servers recover sooner than applications do.
	firstRetry = 500 * time.Millisecond
	maxRetry   = 10 * time.Second
	// A Pod that waits for somebody else asks more often: its users are waiting, too.
	firstRecheck = 100 * time.Millisecond
	maxRecheck   = time.Second
)

var (
	// containerBackoff delays container restarts and image pulls.
	containerBackoff = backoff.Exponential{First: firstBackoff, Max: maxBackoff}
	// retryBackoff delays retries of calls to the engine and to servers.
	retryBackoff = backoff.Exponential{First: firstRetry, Max: maxRetry}
	// waitBackoff delays the next attempt after a runtime.WaitError.
	waitBackoff = backoff.Exponential{First: firstRecheck, Max: maxRecheck}
)

// restartBackoff delays a container's restarts. With the zero value, the container restarts immediately.
type restartBackoff struct {
	Delay time.Duration
}

// next returns the next back-off, following the restart of a container instance that ran for the given time.
func (b restartBackoff) next(ran time.Duration) restartBackoff {
	if ran >= backoffResetAfter {
		b.Delay = 0
	}
	return restartBackoff{Delay: containerBackoff.Next(b.Delay)}
}

// delayAfter returns how long to wait between the exit of a container instance that ran for the given time and its
// restart.
func (b restartBackoff) delayAfter(ran time.Duration) time.Duration {
	if ran >= backoffResetAfter {
		return 0
	}
	return b.Delay
}

// restoreBackoff estimates the back-off that a container had reached before the agent restarted. It uses the gap
// between the container's last two instances.
func restoreBackoff(previous, latest *containerInstance) restartBackoff {
	if latest == nil || latest.Attempt == 0 {
		return restartBackoff{}
	}
	if previous == nil || latest.Started.IsZero() || previous.Finished.IsZero() {
		return restartBackoff{Delay: firstBackoff}
	}
	b := restartBackoff{Delay: firstBackoff}
	for gap := latest.Started.Sub(previous.Finished); gap >= b.Delay && b.Delay < maxBackoff; {
		b.Delay = containerBackoff.Next(b.Delay)
	}
	return b
}
