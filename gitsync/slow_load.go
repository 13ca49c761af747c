package gitsync

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// slowLoad is when a load is reported, and may be cancelled. One that only waits for a host has ended by then.
const slowLoad = downloadWait + time.Second

// renderingHost is what a commit waits for during a slow load. Clients of all versions print it in a sentence.
const renderingHost = "the leader"

// loadPatience is how long a load is safe from a newer head. It grows with each cancelled load, so that a branch that
// moves faster than it loads is still deployed.
var loadPatience = backoff.Exponential{First: slowLoad, Max: time.Hour}

var errSuperseded = errors.New("the branch has a newer head")

// loadHead is loadManifests for the head. It returns errSuperseded if the branch moves during a slow load.
func (f *follower) loadHead(ctx context.Context, c *loadedCommit) error {
	if f.isQueued(f.store.View(), c.head) { // a newer head would have to wait for its own checks
		return f.commits.loadManifests(ctx, c)
	}
	loading, cancel := context.WithCancel(ctx)
	tip := c.head
	var reporter sync.WaitGroup
	reporter.Go(func() {
		if backoff.Sleep(loading, slowLoad) {
			f.recordRendering(ctx, tip)
		}
	})
	defer reporter.Wait()
	defer cancel()
	return f.loadUnlessSuperseded(ctx, c)
}

// loadUnlessSuperseded is like loadHead, but does not report a slow load.
func (f *follower) loadUnlessSuperseded(ctx context.Context, c *loadedCommit) error {
	loading, cancel := context.WithCancelCause(ctx)
	tip, patience := c.head, loadPatience.Delay(f.cancelledLoads+1)
	var observer sync.WaitGroup
	observer.Go(func() {
		if backoff.Sleep(loading, patience) && f.awaitOtherHead(loading, tip) {
			cancel(errSuperseded)
		}
	})
	err := f.commits.loadManifests(loading, c)
	cancel(nil)
	observer.Wait()
	if errors.Is(context.Cause(loading), errSuperseded) {
		f.cancelledLoads++
		f.log.Info("load cancelled for a newer head", "commit", shortHash(tip.hash))
		return errSuperseded
	}
	f.cancelledLoads = 0
	return err
}

// awaitOtherHead reports whether the branch leaves tip before ctx is done.
func (f *follower) awaitOtherHead(ctx context.Context, tip head) bool {
	src, err := openRepository(f.Config) // the load uses the first handle
	if err != nil {
		return false
	}
	defer src.Close()
	interval := f.PollInterval()
	if f.isLocal() {
		interval = min(interval, unwatchedPollInterval)
	}
	wasWoken := false
	for ctx.Err() == nil {
		now, err := src.head(ctx, tip.branch)
		if err == nil && now.hash != tip.hash {
			return true
		}
		select {
		case <-f.wake:
			wasWoken = true
		case <-time.After(interval):
		case <-ctx.Done():
		}
	}
	if wasWoken { // run may need it, as for a finished download
		wakeup.Send(f.wake)
	}
	return false
}

// recordRendering records that the head is being loaded, unless the status has a better reason for the delay.
func (f *follower) recordRendering(ctx context.Context, tip head) {
	if tables.Level(f.store.View()) < object.RemoteLevel || tables.Cluster(f.store.View()) == nil {
		return
	}
	hasInputs := f.downloader.hasDelivered()
	err := f.updateStatus(ctx, func(status *object.ClusterStatus) {
		awaitsHost := status.Waiting != nil && status.Waiting.Commit == tip.hash.String() && !hasInputs
		if status.Error != "" || awaitsHost {
			return
		}
		status.Waiting = &object.WaitingCommit{
			Commit: tip.hash.String(),
			Host:   renderingHost,
			Reason: "rendering its manifests",
			Since:  *timestamp(time.Now()),
		}
	})
	if err != nil {
		f.log.Debug("record the rendering commit", "err", err)
	}
}
