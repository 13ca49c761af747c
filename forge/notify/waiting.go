package notify

import (
	"context"
	"log/slog"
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

// ReportWaiting sets the status of a commit that waits for a remote input. Such a commit has no Revision yet, so Run
// does not see it. ReportWaiting runs until ctx is done.
func ReportWaiting(ctx context.Context, s *state.Store, open func() (forge.Forge, error), log *slog.Logger) error {
	var reported object.WaitingCommit
	for {
		changed := func(r state.Reader) bool { return waitingCommit(r) != reported }
		if err := s.Await(ctx, changed); err != nil {
			return err
		}
		if !backoff.Sleep(ctx, waitingDelay) {
			return context.Cause(ctx)
		}
		view := s.View()
		now := waitingCommit(view)
		if now == reported {
			continue
		}
		if err := setWaitingStatus(ctx, view, open, reported, now); err != nil && !concernsOneCommit(err) {
			log.Debug("set the status of a waiting commit", "err", err) // Run reports that the forge is down
			backoff.Sleep(ctx, waitingRetry)
			continue
		}
		reported = now
	}
}

func waitingCommit(r state.Reader) object.WaitingCommit {
	if cluster := tables.Cluster(r); cluster != nil && cluster.Status.Waiting != nil {
		w := cluster.Status.Waiting
		return object.WaitingCommit{Commit: w.Commit, Host: w.Host, Reason: w.Reason}
	}
	return object.WaitingCommit{}
}

func setWaitingStatus(
	ctx context.Context, view state.Reader, open func() (forge.Forge, error), before, now object.WaitingCommit,
) error {
	f, err := open()
	if err != nil {
		return err
	}
	isUnknown := func(commit string) bool {
		for rev := range state.List[*object.Revision](view, "") {
			if rev.Spec.Commit == commit {
				return false
			}
		}
		return commit != ""
	}
	status := forge.Status{Context: "mainstay/" + tables.Cluster(view).Name}
	if before.Commit != now.Commit && isUnknown(before.Commit) {
		status.State, status.Title = forge.Stopped, "superseded while waiting for "+before.Host
		if err := f.SetStatus(ctx, before.Commit, status); err != nil && !concernsOneCommit(err) {
			return err
		}
	}
	if !isUnknown(now.Commit) {
		return nil
	}
	status.State, status.Title = forge.Pending, now.String()
	return f.SetStatus(ctx, now.Commit, status)
}
