package node

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// archive keeps the records that servers give the node, so that a rebuilt cluster gets them back. It writes to the
// engine in the background: a slow engine must not delay a poll, which is the node's heartbeat.
type archive struct {
	rt   runtime.Records
	log  *slog.Logger
	wake chan struct{} // capacity 1: unsaved is not empty

	mu      sync.Mutex
	records map[types.UID]string // nil until they have been read from the engine; guarded by mu
	unsaved map[types.UID]bool   // the records that have yet to be kept or dropped on the engine; guarded by mu
}

func newArchive(t *tools) *archive {
	return &archive{
		rt:      t.rt,
		log:     t.log,
		wake:    make(chan struct{}, 1),
		unsaved: map[types.UID]bool{},
	}
}

// all returns the records for a registration. The first successful call reads them from the engine.
func (a *archive) all(ctx context.Context) (map[types.UID]string, error) {
	if a.kept() == nil {
		found, err := a.rt.Records(ctx)
		if err != nil {
			return nil, err
		}
		a.mu.Lock()
		a.records = map[types.UID]string{}
		maps.Copy(a.records, found)
		a.mu.Unlock()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.records), nil
}

// kept lists the records for a poll. It returns nil if they have not been read yet.
func (a *archive) kept() *link.RecordsKept {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.records == nil {
		return nil
	}
	return &link.RecordsKept{UIDs: slices.Sorted(maps.Keys(a.records))}
}

// change takes in a server's answer to kept. changes may be nil.
func (a *archive) change(changes *link.RecordChanges) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if changes == nil || a.records == nil {
		return
	}
	for uid, text := range changes.Keep {
		a.records[uid] = text
		a.unsaved[uid] = true
	}
	for _, uid := range changes.Drop {
		delete(a.records, uid)
		a.unsaved[uid] = true
	}
	nudge(a.wake)
}

// run writes changes to the engine until ctx ends.
func (a *archive) run(ctx context.Context) error {
	var delay time.Duration
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-a.wake:
		}
		err := a.save(ctx)
		if err == nil || ctx.Err() != nil {
			delay = 0
			continue
		}
		if delay == 0 {
			a.log.Warn("cannot store the results of Jobs on the engine; retrying", "err", err)
		}
		delay = double(delay, firstRetry, maxRetry)
		pause(ctx, delay)
		nudge(a.wake)
	}
}

// save writes all unsaved changes. Those that fail stay unsaved.
func (a *archive) save(ctx context.Context) error {
	a.mu.Lock()
	uids, records := slices.Sorted(maps.Keys(a.unsaved)), maps.Clone(a.records)
	clear(a.unsaved)
	a.mu.Unlock()
	var errs []error
	for _, uid := range uids {
		var err error
		if text, keep := records[uid]; keep {
			err = a.rt.KeepRecord(ctx, uid, text)
		} else {
			err = a.rt.DropRecord(ctx, uid)
		}
		if err != nil {
			errs = append(errs, err)
			a.mu.Lock()
			a.unsaved[uid] = true
			a.mu.Unlock()
		}
	}
	return errors.Join(errs...)
}
