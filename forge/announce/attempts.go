package announce

import (
	"context"
	"errors"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/rest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/event"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// A commit in progress is reported again after minPause, or after a quarter of its age if that is longer. That
	// makes about fifty reports in a month; GitHub accepts a thousand per commit.
	minPause   = 10 * time.Second
	ageByPause = 4

	firstRetry = time.Second
	lastRetry  = time.Minute
	// Backoff for a commit that the listener refuses. A force push may have removed it from the forge.
	firstRefused = time.Minute
	lastRefused  = 6 * time.Hour
)

// attempts tracks this leader's notifications to the listener about one commit.
type attempts struct {
	told     time.Time // time of the last successful notification; zero if there was none
	retry    time.Time // earliest time to retry after a refusal
	refusals int
}

// due returns the earliest time at which n may be sent.
func (a attempts) due(n News) time.Time {
	if n.State != forge.Pending || a.told.IsZero() {
		return a.retry
	}
	age := time.Duration(0)
	if at := n.Revision.Status.ActivatedAt; at != nil {
		age = a.told.Sub(at.Time)
	}
	return a.told.Add(max(minPause, age/ageByPause))
}

func (a attempts) refused(now time.Time) attempts {
	a.retry = now.Add(min(firstRefused<<min(a.refusals, 16), lastRefused))
	a.refusals++
	return a
}

// concernsOneCommit reports whether err means that the listener refused this call but may accept others.
func concernsOneCommit(err error) bool {
	var refused *rest.RefusedError
	if !errors.As(err, &refused) {
		return false
	}
	return refused.Status != http.StatusUnauthorized && refused.Status != http.StatusForbidden
}

// backoff returns how long to pause after a round, or 0 if the round succeeded. It reports an error that persists after
// the first retry.
func (t *notifier) backoff(ctx context.Context, err error) time.Duration {
	if err == nil {
		// A round in which only single commits were refused also counts as a success. Keep lastError in that case, so
		// that the refusal is not reported again in every round.
		if t.failures > 0 {
			t.lastError = ""
		}
		t.failures = 0
		return 0
	}
	var busy *rest.BusyError
	if errors.As(err, &busy) {
		t.log.Debug("the receiver asks to wait", "until", busy.Until)
		return max(firstRetry, time.Until(busy.Until))
	}
	t.failures++
	if t.failures > 1 {
		t.report(ctx, err)
	}
	return min(firstRetry<<min(t.failures-1, 16), lastRetry)
}

// report logs an error and writes an Event for `mainstay status` to show. It skips an error that repeats the last one.
func (t *notifier) report(ctx context.Context, err error) {
	text := err.Error()
	if ctx.Err() != nil || text == t.lastError || errors.Is(err, state.ErrNotLeader) {
		return
	}
	t.lastError = text
	t.log.Warn("cannot report the status of commits: trying again", "err", text)
	_, err = t.store.Update(ctx, func(tx *state.Txn) error {
		if cluster := tables.Cluster(tx); cluster != nil {
			event.Emit(tx, event.Event{
				About:   cluster,
				From:    "announce",
				Type:    corev1.EventTypeWarning,
				Reason:  "NotAnnounced",
				Message: text,
			}, time.Now())
		}
		return nil
	})
	if err != nil {
		t.log.Debug("record the error", "err", err)
	}
}
