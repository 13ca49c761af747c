package notify

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// waitingDelay keeps a short download from causing a commit status.
	waitingDelay = 5 * time.Second
	// waitingRetry is the delay after the forge has failed.
	waitingRetry = time.Minute
)

// waitingCommit is the status of a commit that waits, and what it waits for.
type waitingCommit struct {
	forge.CommitStatus
	awaits string
}

// ReportWaiting sets the status of the commits that wait for a remote input or a check. They have no Revision yet, so
// Run does not see them. ReportWaiting runs until ctx is done.
func ReportWaiting(ctx context.Context, s *state.Store, open forge.Opener, log *slog.Logger) error {
	sender := forge.Sender{Open: open}
	var reported []waitingCommit
	for {
		changed := func(r state.Reader) bool { return !slices.Equal(waitingCommits(r), reported) }
		if err := s.Await(ctx, changed); err != nil {
			return err
		}
		if !backoff.Sleep(ctx, waitingDelay) {
			return context.Cause(ctx)
		}
		view := s.View()
		now := waitingCommits(view)
		if outage, _ := sender.SendAll(ctx, waitingStatuses(view, reported, now)); outage != nil {
			log.Debug("set the status of a waiting commit", "err", outage) // Run reports that the forge is down
			backoff.Sleep(ctx, waitingRetry)
			continue
		}
		reported = now
	}
}

func waitingCommits(r state.Reader) (all []waitingCommit) {
	cluster := cmp.Or(tables.Cluster(r), &object.Cluster{})
	for _, submodule := range cluster.Status.Submodules() {
		add := func(commit, title, link, awaits string) {
			status := forge.Status{State: forge.Pending, Title: title, Link: link}
			status.Context = forge.StatusContext(cluster.Name, submodule)
			c := forge.CommitStatus{Submodule: submodule, Commit: commit, Status: status}
			all = append(all, waitingCommit{c, awaits})
		}
		status := cluster.Status.Of(submodule)
		for _, q := range status.Queue {
			if status.Waiting == nil || status.Waiting.Commit != q.Commit {
				add(q.Commit, "waiting: "+q.Summary(), q.Link, "its checks")
			}
		}
		if w := status.Waiting; w != nil {
			add(w.Commit, w.String(), "", w.Host)
		}
	}
	return all
}

// waitingStatuses returns the statuses of the commits that wait, or that have stopped waiting. It leaves the commits
// that have a Revision to Run.
func waitingStatuses(r state.Reader, before, now []waitingCommit) (all []forge.CommitStatus) {
	for _, w := range before {
		isSame := func(other waitingCommit) bool { return other.Commit == w.Commit && other.Context == w.Context }
		if !slices.ContainsFunc(now, isSame) {
			w.State, w.Title, w.Link = forge.Stopped, "superseded while waiting for "+w.awaits, ""
			all = append(all, w.CommitStatus)
		}
	}
	for _, w := range now {
		all = append(all, w.CommitStatus)
	}
	return slices.DeleteFunc(all, func(c forge.CommitStatus) bool {
		_, hasRevision := tables.RevisionOf(r, c.Submodule, c.Commit)
		return hasRevision
	})
}
