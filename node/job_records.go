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

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/wakeup"
)

// jobRecordStore stores the Job results that servers send to the node, so that the servers can recover them after
// losing their store. It writes to the engine in the background: a slow engine must not delay a poll, because polls are
// the node's heartbeat.
type jobRecordStore struct {
	rt   runtime.Records
	log  *slog.Logger
	wake wakeup.Signal // unsaved is not empty

	mu      sync.Mutex
	records map[types.UID]string // nil until they have been read from the engine; guarded by mu
	unsaved map[types.UID]bool   // records not yet saved or deleted on the engine; guarded by mu
}

func newJobRecordStore(deps *workerDeps) *jobRecordStore {
	return &jobRecordStore{
		rt:      deps.rt,
		log:     deps.log,
		wake:    wakeup.New(),
		unsaved: map[types.UID]bool{},
	}
}

// all returns the records for a registration. The first successful call reads them from the engine.
func (s *jobRecordStore) all(ctx context.Context) (map[types.UID]string, error) {
	if s.storedUIDs() == nil {
		found, err := s.rt.Records(ctx)
		if err != nil {
			return nil, err
		}
		s.mu.Lock()
		s.records = map[types.UID]string{}
		maps.Copy(s.records, found)
		s.mu.Unlock()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.records), nil
}

// storedUIDs lists the records for a poll. It returns nil if they have not been read yet.
func (s *jobRecordStore) storedUIDs() *nodeproto.StoredRecords {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.records == nil {
		return nil
	}
	return &nodeproto.StoredRecords{UIDs: slices.Sorted(maps.Keys(s.records))}
}

// applyChanges applies a server's response to storedUIDs. changes may be nil.
func (s *jobRecordStore) applyChanges(changes *nodeproto.RecordChanges) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if changes == nil || s.records == nil {
		return
	}
	for uid, text := range changes.Keep {
		s.records[uid] = text
		s.unsaved[uid] = true
	}
	for _, uid := range changes.Drop {
		delete(s.records, uid)
		s.unsaved[uid] = true
	}
	s.wake.Send()
}

// run writes changes to the engine until ctx is done.
func (s *jobRecordStore) run(ctx context.Context) error {
	var delay time.Duration
	for s.wake.Wait(ctx) {
		err := s.save(ctx)
		if err == nil || ctx.Err() != nil {
			delay = 0
			continue
		}
		if delay == 0 {
			s.log.Warn("cannot store the results of Jobs on the engine; retrying", "err", err)
		}
		delay = retryBackoff.Next(delay)
		backoff.Sleep(ctx, delay)
		s.wake.Send()
	}
	return nil
}

// save writes all unsaved changes. Changes that cannot be written stay unsaved.
func (s *jobRecordStore) save(ctx context.Context) error {
	s.mu.Lock()
	uids, records := slices.Sorted(maps.Keys(s.unsaved)), maps.Clone(s.records)
	clear(s.unsaved)
	s.mu.Unlock()
	var errs []error
	for _, uid := range uids {
		var err error
		if text, keep := records[uid]; keep {
			err = s.rt.SaveRecord(ctx, uid, text)
		} else {
			err = s.rt.DeleteRecord(ctx, uid)
		}
		if err != nil {
			errs = append(errs, err)
			s.mu.Lock()
			s.unsaved[uid] = true
			s.mu.Unlock()
		}
	}
	return errors.Join(errs...)
}
