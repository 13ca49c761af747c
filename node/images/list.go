package images

import (
	"context"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/runtime"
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

// builtImagesWait is how long a registration waits for the list of built images. Without them, a rebuilt cluster would
// build again. An agent that has lost its directory needs a second or more for each.
const builtImagesWait = 15 * time.Second

// listWait is how long a registration waits for the list of the other images.
const listWait = time.Second

// awaitList delays a registration until the images are known.
func (m *Manager) awaitList(ctx context.Context, _ *nodeproto.Registration) {
	m.listBuiltImages(ctx, builtImagesWait)
	select {
	case <-m.listed:
	case <-time.After(listWait):
	case <-ctx.Done():
	}
}

// watchImages keeps the list of images up to date until ctx is done. It has its own goroutine, because listing images
// can be slow.
func (m *Manager) watchImages(ctx context.Context) error {
	ticker := time.NewTicker(imageListInterval)
	defer ticker.Stop()
	for {
		if !m.changed.WaitOr(ctx, ticker.C) {
			return nil
		}
		start := time.Now()
		m.prePuller.verify(ctx)
		m.listBuiltImages(ctx, imageListTimeout)
		m.listImages(ctx)
		if !backoff.Sleep(ctx, min(max(minImageListSleep, imageListSleepFactor*time.Since(start)), maxImageListSleep)) {
			return nil
		}
	}
}

// listImages updates the list of images. If the engine does not respond, the old list stays.
func (m *Manager) listImages(ctx context.Context) {
	ctx, cancel := context.WithTimeoutCause(ctx, imageListTimeout, runtime.ErrTimeout)
	defer cancel()
	images, err := m.rt.Images(ctx)
	if err != nil {
		m.Log.Debug("cannot list images", "err", err)
		m.changed.Send()
		return
	}
	m.mu.Lock()
	m.images = images
	m.mu.Unlock()
	if !wakeup.IsClosed(m.listed) {
		close(m.listed)
	}
}

// listBuiltImages updates the list of built images. After an error, watchImages tries again.
func (m *Manager) listBuiltImages(ctx context.Context, limit time.Duration) {
	if m.builds == nil {
		return
	}
	ctx, cancel := context.WithTimeoutCause(ctx, limit, runtime.ErrTimeout)
	defer cancel()
	if err := m.builds.ListImages(ctx); err != nil {
		m.Log.Debug("cannot list built images", "err", err)
		m.changed.Send()
	}
}
