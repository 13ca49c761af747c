package wal

import (
	"context"
	"errors"
	"time"
)

// stallTimeout is how long restic may make no progress. It ends a run before the servers count the copies as late.
const stallTimeout = 90 * time.Second

var errStalled = errors.New("restic has made no progress, and was stopped: check the backup target")

// flushTime returns how long a slow link needs for the part of some new bytes that restic holds in memory.
func flushTime(bytes int64) time.Duration {
	const maxBuffered, bytesPerSecond = 128 << 20, 64 << 10
	return time.Duration(min(bytes, maxBuffered)/bytesPerSecond) * time.Second
}

// watchdog ends a context unless it is written to in time.
type watchdog struct {
	timeout time.Duration
	timer   *time.Timer
	cancel  context.CancelCauseFunc
}

func startWatchdog(ctx context.Context, timeout time.Duration) (context.Context, *watchdog) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(timeout, func() { cancel(errStalled) })
	return ctx, &watchdog{timeout, timer, cancel}
}

func (w *watchdog) Write(data []byte) (int, error) {
	w.timer.Reset(w.timeout)
	return len(data), nil
}

func (w *watchdog) stop() {
	w.timer.Stop()
	w.cancel(nil)
}
