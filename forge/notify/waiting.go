package notify

import (
	"cmp"
	"context"
	"errors"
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
func ReportWaiting(ctx context.Context, s *state.Store, open forge.Opener, log *slog.Logger) error {
	var reported map[waitingCommit]waitingStatus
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

type waitingCommit struct{ submodule, hash string }

func (c waitingCommit) compare(other waitingCommit) int {
	return cmp.Or(cmp.Compare(c.submodule, other.submodule), cmp.Compare(c.hash, other.hash))
}

func waitingCommits(r state.Reader) map[waitingCommit]waitingStatus {
	cluster := tables.Cluster(r)
	if cluster == nil {
		return nil
	}
	all := map[waitingCommit]waitingStatus{}
	add := func(submodule string, queue []object.QueuedCommit, w *object.WaitingCommit) {
		for _, q := range queue {
			status := waitingStatus{title: "waiting: " + q.Summary(), link: q.Link, awaits: "its checks"}
			all[waitingCommit{submodule, q.Commit}] = status
		}
		if w != nil {
			all[waitingCommit{submodule, w.Commit}] = waitingStatus{title: w.String(), awaits: w.Host}
		}
	}
	add("", cluster.Status.Queue, cluster.Status.Waiting)
	for _, f := range cluster.Status.Followed {
		add(f.Name, f.Queue, f.Waiting)
	}
	return all
}

type commitStatus struct {
	waitingCommit
	forge.Status
}

func changedStatuses(before, now map[waitingCommit]waitingStatus) (changes []commitStatus) {
	for _, commit := range slices.SortedFunc(maps.Keys(before), waitingCommit.compare) {
		if _, waits := now[commit]; !waits {
			status := forge.Status{State: forge.Stopped, Title: "superseded while waiting for " + before[commit].awaits}
			changes = append(changes, commitStatus{commit, status})
		}
	}
	for _, commit := range slices.SortedFunc(maps.Keys(now), waitingCommit.compare) {
		if w := now[commit]; w != before[commit] {
			status := forge.Status{State: forge.Pending, Title: w.title, Link: w.link}
			changes = append(changes, commitStatus{commit, status})
		}
	}
	return changes
}

// setWaitingStatuses leaves the commits that have a Revision to Run.
func setWaitingStatuses(ctx context.Context, s *state.Store, open forge.Opener, changes []commitStatus) error {
	failed := map[string]error{} // by submodule
	for _, change := range changes {
		view := s.View()
		_, hasRevision := tables.RevisionOf(view, change.submodule, change.hash)
		isFollowed := slices.Contains(tables.StatusOf(view, "").Submodules(), change.submodule)
		if hasRevision || !isFollowed || failed[change.submodule] != nil {
			continue
		}
		f, err := open(change.submodule)
		if err != nil {
			continue // only another commit can correct the address
		}
		change.Context = forge.StatusContext(tables.Cluster(view).Name, change.submodule)
		if err := f.SetStatus(ctx, change.hash, change.Status); !concernsOneCommit(err) {
			failed[change.submodule] = err
		}
	}
	return errors.Join(slices.Collect(maps.Values(failed))...)
}
