package gitsync

import (
	"context"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// observeRevisions measures the time to convergence of each revision that is activated after the given store version.
// It reads the clock at each change, because the times in a Revision are whole seconds. It runs until ctx is done and
// returns the cause.
func (f *follower) observeRevisions(ctx context.Context, after state.Version) error {
	var timer convergenceTimer
	observe := func(c state.Change[*object.Revision]) {
		if took, converged := timer.observe(c, time.Now()); converged {
			f.metrics.converge.Observe(took.Seconds())
		}
		f.reportRollback(c)
	}
	skipGap := func(*state.Snapshot) { timer = convergenceTimer{} }
	return state.Follow(ctx, f.store, after, observe, skipGap)
}

// reportRollback logs and counts a revision that has just been rolled back.
func (f *follower) reportRollback(c state.Change[*object.Revision]) {
	if c.New == nil || !c.New.Status.RolledBack || c.Old != nil && c.Old.Status.RolledBack {
		return
	}
	f.metrics.revisions.WithLabelValues("taken_back").Inc()
	f.log.Warn("commit failed and was rolled back", "commit", c.New.Name, "active", c.New.Status.Fallback,
		"reason", c.New.Status.Message)
}

// convergenceTimer tracks the latest active revision and its activation time. name is "" if that revision has
// converged, or if no revision has been seen yet.
type convergenceTimer struct {
	name  string
	since time.Time
}

// observe processes a change to a Revision. If the active revision has just converged, it returns the time taken.
func (r *convergenceTimer) observe(
	c state.Change[*object.Revision], now time.Time,
) (took time.Duration, converged bool) {
	switch {
	case c.New == nil:
	case c.New.Status.Phase == object.RevisionActive && (c.Old == nil || c.Old.Status.Phase != object.RevisionActive):
		*r = convergenceTimer{c.New.Name, now}
	case c.New.Status.Phase == object.RevisionConverged && c.New.Name == r.name:
		took = now.Sub(r.since)
		*r = convergenceTimer{}
		return took, true
	}
	return 0, false
}
