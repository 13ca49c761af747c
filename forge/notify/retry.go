package notify

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/controllers/alerts/receiver"
	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/rest"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// A commit in progress is reported again after minPendingInterval or a quarter of the time since its activation,
	// whichever is longer.
	// That results in about fifty reports in a month; GitHub accepts a thousand per commit.
	minPendingInterval = 10 * time.Second
	pendingAgeDivisor  = 4
)

var (
	// outageBackoff applies to errors that concern every commit.
	outageBackoff = backoff.Exponential{First: time.Second, Max: time.Minute}
	// rejectionBackoff applies to one commit that the listener rejects. A force push may have removed the commit.
	rejectionBackoff = backoff.Exponential{First: time.Minute, Max: 6 * time.Hour}
)

// attempts tracks this leader's notifications to the listener about one commit.
type attempts struct {
	notifiedAt time.Time // time of the last successful notification; zero if there was none
	retryAt    time.Time // earliest time to retry after a rejection
	rejections int
	rejection  error // the last one
}

// dueAt returns the earliest time at which n may be sent.
func (a attempts) dueAt(n Notification) time.Time {
	if n.State != forge.Pending || a.notifiedAt.IsZero() {
		return a.retryAt
	}
	age := time.Duration(0)
	if at := n.Revision.Status.ActivatedAt; at != nil {
		age = a.notifiedAt.Sub(at.Time)
	}
	due := a.notifiedAt.Add(max(minPendingInterval, age/pendingAgeDivisor))
	if a.retryAt.After(due) {
		return a.retryAt
	}
	return due
}

func (a attempts) afterRejection(err error, now time.Time) attempts {
	a.rejections++
	a.rejection = err
	a.retryAt = now.Add(rejectionBackoff.Delay(a.rejections))
	return a
}

// concernsOneCommit reports whether err means that the listener rejected this call but may accept others.
func concernsOneCommit(err error) bool {
	failed, ok := errors.AsType[*receiver.Error](err)
	return rest.IsRejection(err) || ok && failed.RetryAfter == 0 && rest.ConcernsOneRequest(failed.Status)
}

// pauseIn returns how long a listener has asked to wait. It returns false if err is no such request.
func pauseIn(err error) (time.Duration, bool) {
	if limited, ok := errors.AsType[*rest.RateLimitError](err); ok {
		return time.Until(limited.Until), true
	}
	if failed, ok := errors.AsType[*receiver.Error](err); ok {
		isLimited := failed.RetryAfter > 0 || failed.Status == http.StatusTooManyRequests
		return cmp.Or(failed.RetryAfter, outageBackoff.Max), isLimited
	}
	return 0, false
}

// retryDelay returns how long to wait after a round, or 0 if the round succeeded. It reports an error that persists
// after the first retry.
func (n *notifier) retryDelay(ctx context.Context, err error) time.Duration {
	if err == nil {
		// A round in which only single commits were rejected also counts as a success. Keep lastError in that case, so
		// that the rejection is not reported again in every round.
		if n.failures > 0 {
			n.lastError = ""
		}
		n.failures = 0
		return 0
	}
	if pause, ok := pauseIn(err); ok {
		n.log.Debug("notification receiver is rate limiting", "pause", pause)
		return max(outageBackoff.First, pause)
	}
	n.failures++
	if n.failures > 1 {
		n.reportError(ctx, err)
	}
	return outageBackoff.Delay(n.failures)
}

// reportError logs an error and writes an Event for `mainstay status` to show. It skips an error that is the same as
// the previous error.
func (n *notifier) reportError(ctx context.Context, err error) {
	text := err.Error()
	if ctx.Err() != nil || text == n.lastError || errors.Is(err, state.ErrNotLeader) {
		return
	}
	n.lastError = text
	n.log.Warn("cannot send commit notification; retrying", "err", text)
	err = n.store.Mutate(ctx, func(tx *state.Txn) {
		if cluster := tables.Cluster(tx); cluster != nil {
			event.For(tx, cluster, "announce", time.Now()).Warning("NotAnnounced", text)
		}
	})
	if err != nil {
		n.log.Debug("cannot record the notification error as an Event", "err", err)
	}
}
