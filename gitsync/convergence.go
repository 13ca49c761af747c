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
func (e *syncEnv) observeRevisions(ctx context.Context, after state.Version) error {
	type measurement struct {
		revision string
		since    time.Time
	}
	active := map[string]measurement{} // by submodule
	observe := func(c state.Change[*object.Revision]) {
		wasActive := c.Old != nil && c.Old.Status.Phase == object.RevisionActive
		switch {
		case c.New == nil:
		case c.New.Status.Phase == object.RevisionActive && !wasActive:
			active[c.New.Spec.Submodule] = measurement{c.New.Name, time.Now()}
		case c.New.Status.Phase == object.RevisionConverged && c.New.Name == active[c.New.Spec.Submodule].revision:
			e.metrics.converge.Observe(time.Since(active[c.New.Spec.Submodule].since).Seconds())
			delete(active, c.New.Spec.Submodule)
		}
		e.reportRollback(c)
	}
	skipGap := func(*state.Snapshot) { clear(active) }
	return state.Follow(ctx, e.store, after, observe, skipGap)
}

// reportRollback logs and counts a revision that has just been rolled back.
func (e *syncEnv) reportRollback(c state.Change[*object.Revision]) {
	wasRolledBack := c.Old != nil && c.Old.Status.RolledBack
	if c.New == nil || !c.New.Status.RolledBack || c.New.RepeatsFailure() || wasRolledBack {
		return
	}
	e.metrics.revisions.WithLabelValues("taken_back").Inc()
	e.log.Warn("commit failed and was rolled back", "commit", c.New.Name, "active", c.New.Status.Fallback,
		"reason", c.New.Status.Message)
}
