package gitsync

import (
	"context"
	"time"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// timeConvergence measures how long revisions take to converge, for those activated after the given store version. It
// reads the clock at each change, because the times in a Revision are whole seconds. It runs until ctx ends and returns
// the cause.
func (f *follower) timeConvergence(ctx context.Context, after state.Version) error {
	feed := state.Changes[*object.Revision](f.store, after)
	buf := make([]state.Change[*object.Revision], 16)
	var last run
	for {
		n, err := feed.Next(ctx, buf)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil { // the feed fell behind: revisions in the gap are not measured
			feed, last = state.Changes[*object.Revision](f.store, f.store.View().Version), run{}
			continue
		}
		for _, c := range buf[:n] {
			if took, converged := last.observe(c, time.Now()); converged {
				f.metrics.converge.Observe(took.Seconds())
			}
			f.noteTakenBack(c)
		}
	}
}

// noteTakenBack logs and counts a revision that has just been taken back.
func (f *follower) noteTakenBack(c state.Change[*object.Revision]) {
	if c.New == nil || !c.New.Status.TakenBack || c.Old != nil && c.Old.Status.TakenBack {
		return
	}
	f.metrics.revisions.WithLabelValues("taken_back").Inc()
	f.log.Warn("commit failed and was taken back", "commit", c.New.Name, "in force", c.New.Status.Fallback,
		"why", c.New.Status.Message)
}

// run is the latest active revision and when it was activated. Its name is "" if it has converged or none was seen yet.
type run struct {
	name  string
	since time.Time
}

// observe follows a change of a Revision. If the active one has just converged, it returns how long that took.
func (r *run) observe(c state.Change[*object.Revision], now time.Time) (took time.Duration, converged bool) {
	switch {
	case c.New == nil:
	case c.New.Status.Phase == object.RevisionActive && (c.Old == nil || c.Old.Status.Phase != object.RevisionActive):
		*r = run{c.New.Name, now}
	case c.New.Status.Phase == object.RevisionConverged && c.New.Name == r.name:
		took = now.Sub(r.since)
		*r = run{}
		return took, true
	}
	return 0, false
}
