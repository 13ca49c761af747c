// Package jobresults stores the results of Jobs that servers send to the node, so that the servers can recover them
// after losing their store.
package jobresults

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
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// store writes to the engine in the background. A slow engine must not delay a poll, which is the node's heartbeat.
type store struct {
	rt   runtime.Records
	log  *slog.Logger
	wake wakeup.Signal // unsaved is not empty

	mu      sync.Mutex
	records map[types.UID]string // nil until they have been read from the engine; guarded by mu
	unsaved map[types.UID]bool   // records not yet saved or deleted on the engine; guarded by mu
}

// Feature returns the feature.
func Feature(node *hook.Node, rt runtime.Records) hook.Feature {
	s := &store{
		rt:      rt,
		log:     node.Log,
		wake:    wakeup.New(),
		unsaved: map[types.UID]bool{},
	}
	return hook.Feature{
		Tasks: []hook.Task{s.run},
		Servers: hook.Servers{
			Register: s.register,
			Request:  func(req *nodeproto.PodsRequest) { req.Records = s.storedUIDs() },
			Response: func(resp *nodeproto.PodsResponse) { s.applyChanges(resp.Records) },
		},
	}
}

func (s *store) register(ctx context.Context, r *nodeproto.Registration) {
	var err error
	if r.Records, err = s.all(ctx); err != nil {
		s.log.Warn("cannot read the results of Jobs from the engine, so they are not registered", "err", err)
	}
}

// all returns the records for a registration. The first successful call reads them from the engine.
func (s *store) all(ctx context.Context) (map[types.UID]string, error) {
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
func (s *store) storedUIDs() *nodeproto.StoredRecords {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.records == nil {
		return nil
	}
	return &nodeproto.StoredRecords{UIDs: slices.Sorted(maps.Keys(s.records))}
}

// applyChanges applies a server's response to storedUIDs. changes may be nil.
func (s *store) applyChanges(changes *nodeproto.RecordChanges) {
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
func (s *store) run(ctx context.Context) error {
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
		delay = runtime.RetryBackoff.Next(delay)
		backoff.Sleep(ctx, delay)
		s.wake.Send()
	}
	return nil
}

// save writes all unsaved changes. Changes that cannot be written stay unsaved.
func (s *store) save(ctx context.Context) error {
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
