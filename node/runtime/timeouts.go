package runtime

import (
	"context"
	"errors"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

// ErrTimeout is the cause when a call to a hung engine times out.
var ErrTimeout = errors.New("the container engine is not responding")

// ListTimeout bounds one relist: an engine that hangs must not hang the agent.
const ListTimeout = time.Minute

// CallTimeout bounds a step. If a step takes longer, the engine is assumed to be hung, and the step is cancelled and
// retried.
const CallTimeout = 2 * time.Minute

// PullTimeout is longer than any pull takes. The runtime cancels pulls that stall.
const PullTimeout = 6 * time.Hour

// StopSlack is how long beyond the grace period the engine may take before the call is cancelled and retried.
const StopSlack = 30 * time.Second

var (
	// ContainerBackoff delays container restarts and image pulls. It has Kubernetes' numbers.
	ContainerBackoff = backoff.Exponential{First: 10 * time.Second, Max: 5 * time.Minute}
	// RetryBackoff delays retries of calls to the engine and to servers, which recover sooner than applications do.
	RetryBackoff = backoff.Exponential{First: 500 * time.Millisecond, Max: 10 * time.Second}
	// WaitBackoff delays the next attempt after a WaitError. It is short, because the Pod's users are waiting too.
	WaitBackoff = backoff.Exponential{First: 100 * time.Millisecond, Max: time.Second}
)

// Host is the part of a Runtime that describes its host.
type Host interface {
	Info(ctx context.Context) (Info, error)
}

// InfoOf calls Info, but gives up on an engine that hangs.
func InfoOf(ctx context.Context, host Host) (Info, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, ListTimeout, ErrTimeout)
	defer cancel()
	return host.Info(ctx)
}
