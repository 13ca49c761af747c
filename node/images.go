package node

import (
	"context"
	"time"
)

const (
	// imagesEvery bounds how long a change of images can go unnoticed when its event was lost.
	imagesEvery = 10 * time.Minute
	// imagesTimeout is long because engines with containerd's image store compute the size of each image every time,
	// which takes seconds.
	imagesTimeout = 2 * time.Minute
	// After each listing the agent sleeps imagesFactor times as long as the listing took, within these bounds. This
	// throttles listings during a build, which changes images many times.
	imagesFactor  = 10
	minImagesRest = 2 * time.Second
	maxImagesRest = time.Minute
)

// watchImages keeps the list of images up to date until ctx ends. Nothing else waits for it.
func (a *agent) watchImages(ctx context.Context) error {
	regular := time.NewTicker(imagesEvery)
	defer regular.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-a.tools.looker.images:
		case <-regular.C:
		}
		begun := time.Now()
		a.pull.verify(ctx)
		a.listImages(ctx)
		if !pause(ctx, min(max(minImagesRest, imagesFactor*time.Since(begun)), maxImagesRest)) {
			return nil
		}
	}
}

// listImages updates the list of images. If the engine does not answer, the old list stays.
func (a *agent) listImages(ctx context.Context) {
	ctx, cancel := context.WithTimeoutCause(ctx, imagesTimeout, errEngineSilent)
	defer cancel()
	images, err := a.cfg.Runtime.Images(ctx)
	if err != nil {
		a.cfg.Log.Debug("images not listed", "err", err)
		nudge(a.tools.looker.images)
		return
	}
	a.mu.Lock()
	a.vitals.Images = images
	a.mu.Unlock()
	select {
	case <-a.listed:
	default:
		close(a.listed)
	}
}
