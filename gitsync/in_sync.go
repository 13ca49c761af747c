package gitsync

import (
	"context"
	"time"
)

// reportInSync calls OnInSync after a poll. tip is zero if the poll has failed.
func (f *follower) reportInSync(ctx context.Context, tip head) {
	last := f.inSyncAt
	f.inSyncAt = time.Time{}
	if f.OnInSync == nil || !f.isActive(tip) {
		return
	}
	f.inSyncAt = time.Now()
	if last.IsZero() {
		return
	}
	// The monotonic clock also runs while the process is frozen.
	elapsed := min(f.inSyncAt.Sub(last), f.PollInterval()+listRefsTimeout)
	if err := f.OnInSync(ctx, elapsed); err != nil {
		f.log.Debug("record the time in sync", "err", err)
	}
}
