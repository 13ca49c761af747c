package node

import (
	"context"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/node/wakeup"
)

const (
	// imageListInterval bounds how long a change of images can go unnoticed when its event was lost.
	imageListInterval = 10 * time.Minute
	// imageListTimeout is long because engines with containerd's image store compute the size of each image every time,
	// which takes seconds.
	imageListTimeout = 2 * time.Minute
	// After each listing the agent sleeps imageListSleepFactor times as long as the listing took, within these bounds.
	// This throttles listings during a build, when images change many times.
	imageListSleepFactor = 10
	minImageListSleep    = 2 * time.Second
	maxImageListSleep    = time.Minute
)

// watchImages keeps the list of images up to date until ctx is done. It has its own goroutine, because listing images
// can be slow.
func (a *agent) watchImages(ctx context.Context) error {
	ticker := time.NewTicker(imageListInterval)
	defer ticker.Stop()
	for {
		if !a.deps.relister.imagesChanged.WaitOr(ctx, ticker.C) {
			return nil
		}
		start := time.Now()
		a.prePuller.verify(ctx)
		a.listBuiltImages(ctx, imageListTimeout)
		a.listImages(ctx)
		if !backoff.Sleep(ctx, min(max(minImageListSleep, imageListSleepFactor*time.Since(start)), maxImageListSleep)) {
			return nil
		}
	}
}

// listImages updates the list of images. If the engine does not respond, the old list stays.
func (a *agent) listImages(ctx context.Context) {
	ctx, cancel := context.WithTimeoutCause(ctx, imageListTimeout, errEngineUnresponsive)
	defer cancel()
	images, err := a.cfg.Runtime.Images(ctx)
	if err != nil {
		a.cfg.Log.Debug("cannot list images", "err", err)
		a.deps.relister.imagesChanged.Send()
		return
	}
	a.mu.Lock()
	a.state.Images = images
	a.mu.Unlock()
	if !wakeup.IsClosed(a.imagesListed) {
		close(a.imagesListed)
	}
}
