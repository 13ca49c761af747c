package node

import "time"

const (
	// The delay of restarts and image pulls doubles from firstBackoff up to maxBackoff. Both are Kubernetes' numbers.
	firstBackoff = 10 * time.Second
	maxBackoff   = 5 * time.Minute
	// forgiveAfter is how long a container must run until its earlier crashes are forgotten.
	forgiveAfter = 10 * time.Minute
	// The delay of calls to the engine and to servers doubles from firstRetry up to maxRetry. It is shorter because
	// they recover sooner than applications do.
	firstRetry = 500 * time.Millisecond
	maxRetry   = 10 * time.Second
)

// backoff delays a container's restarts. With the zero value it restarts at once.
type backoff struct {
	Delay time.Duration
}

// after returns the next back-off, following the restart of an attempt that ran for the given time.
func (b backoff) after(ran time.Duration) backoff {
	if ran >= forgiveAfter {
		b.Delay = 0
	}
	return backoff{Delay: double(b.Delay, firstBackoff, maxBackoff)}
}

// wait returns how long to wait between the end of an attempt that ran for the given time and its restart.
func (b backoff) wait(ran time.Duration) time.Duration {
	if ran >= forgiveAfter {
		return 0
	}
	return b.Delay
}

// recall estimates the back-off that an earlier agent had reached, from the gap between two attempts.
func recall(previous, latest *attempt) backoff {
	if latest == nil || latest.Attempt == 0 {
		return backoff{}
	}
	if previous == nil || latest.Started.IsZero() || previous.Finished.IsZero() {
		return backoff{Delay: firstBackoff}
	}
	b := backoff{Delay: firstBackoff}
	for gap := latest.Started.Sub(previous.Finished); gap >= b.Delay && b.Delay < maxBackoff; {
		b.Delay = double(b.Delay, firstBackoff, maxBackoff)
	}
	return b
}

// double returns the delay after d: first if d is 0, and never more than most.
func double(d, first, most time.Duration) time.Duration {
	return min(max(first, 2*d), most)
}
