package notify

import (
	"context"
	"log/slog"
	"maps"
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

// waitingStatus is the status of a commit that waits.
type waitingStatus struct{ title, link, awaits string }

// ReportWaiting sets the status of the commits that wait for a remote input or a check. They have no Revision yet, so
// Run does not see them. ReportWaiting runs until ctx is done.
func ReportWaiting(ctx context.Context, s *state.Store, open func() (forge.Forge, error), log *slog.Logger) error {
	var reported map[string]waitingStatus
	for {
		changed := func(r state.Reader) bool { return !maps.Equal(waitingCommits(r), reported) }
		if err := s.Await(ctx, changed); err != nil {
			return err
		}
		if !backoff.Sleep(ctx, waitingDelay) {
			return context.Cause(ctx)
		}
		now := waitingCommits(s.View())
		if err := setWaitingStatuses(ctx, s, open, changedStatuses(reported, now)); err != nil {
			log.Debug("set the status of a waiting commit", "err", err) // Run reports that the forge is down
			backoff.Sleep(ctx, waitingRetry)
			continue
		}
		reported = now
	}
}

func waitingCommits(r state.Reader) map[string]waitingStatus {
	cluster := tables.Cluster(r)
	if cluster == nil || cluster.Status.Waiting == nil && len(cluster.Status.Queue) == 0 {
		return nil
	}
	all := map[string]waitingStatus{}
	for _, q := range cluster.Status.Queue {
		all[q.Commit] = waitingStatus{title: "waiting: " + q.Summary(), link: q.Link, awaits: "its checks"}
	}
	if w := cluster.Status.Waiting; w != nil {
		all[w.Commit] = waitingStatus{title: w.String(), awaits: w.Host}
	}
	return all
}

type commitStatus struct {
	commit string
	forge.Status
}

func changedStatuses(before, now map[string]waitingStatus) (changes []commitStatus) {
	for _, commit := range slices.Sorted(maps.Keys(before)) {
		if _, waits := now[commit]; !waits {
			status := forge.Status{State: forge.Stopped, Title: "superseded while waiting for " + before[commit].awaits}
			changes = append(changes, commitStatus{commit, status})
		}
	}
	for _, commit := range slices.Sorted(maps.Keys(now)) {
		if w := now[commit]; w != before[commit] {
			status := forge.Status{State: forge.Pending, Title: w.title, Link: w.link}
			changes = append(changes, commitStatus{commit, status})
		}
	}
	return changes
}

// setWaitingStatuses leaves the commits that have a Revision to Run.
func setWaitingStatuses(
	ctx context.Context, s *state.Store, open func() (forge.Forge, error), changes []commitStatus,
) error {
	f, err := open()
	if err != nil {
		return err
	}
	for _, change := range changes {
		view := s.View()
		isOwn := func(rev *object.Revision) bool { return rev.Spec.Commit == change.commit }
		if slices.ContainsFunc(sortedRevisions(view), isOwn) {
			continue
		}
		change.Context = "mainstay/" + tables.Cluster(view).Name
		if err := f.SetStatus(ctx, change.commit, change.Status); err != nil && !concernsOneCommit(err) {
			return err
		}
	}
	return nil
}
