// Package heartbeats delivers the nodes' heartbeats to the leader. Agents send them to any server, and followers
// forward them.
package heartbeats

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/controllers/nodelifecycle"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// forwardInterval is how long a follower batches heartbeats before it forwards them to the leader. It is much
	// shorter than the time after which a node counts as unreachable.
	forwardInterval = time.Second
	// forwardTimeout bounds one attempt to forward heartbeats.
	forwardTimeout = 3 * time.Second
	// maxHeartbeatAge is the age at which a heartbeat is dropped, because it is too old to keep a node alive.
	maxHeartbeatAge = 20 * time.Second
	// maxBatchSize is the batch size. It keeps a request well below package peers' limit of 64 KiB.
	maxBatchSize = 500
)

// heartbeatAges maps a node's name to the time since its last heartbeat.
type heartbeatAges map[string]time.Duration

// requestHeartbeats names the request with which a follower sends heartbeats to the leader.
const requestHeartbeats = "seen"

// Heartbeats collects the heartbeats that this server receives from nodes. It is safe for concurrent use.
type Heartbeats struct {
	*peers.Peers
	toPeers request.Client
	term    atomic.Pointer[nodelifecycle.Heartbeats] // record of the last term as leader; nil before the first term

	wake   chan struct{} // capacity 1: a token, not a queue
	mu     sync.Mutex
	unsent map[string]time.Time // newest heartbeat not yet forwarded, by node; guarded by mu
}

// New returns the Heartbeats of this server. toPeers is the transport to the other servers.
func New(p *peers.Peers, toPeers http.RoundTripper) *Heartbeats {
	h := &Heartbeats{
		Peers:   p,
		toPeers: request.Client{Transport: toPeers},
		wake:    make(chan struct{}, 1),
		unsent:  map[string]time.Time{},
	}
	peers.Handle(p, requestHeartbeats, h.recordForwarded)
	return h
}

// BeginTerm starts a new record of heartbeats, for a new term of this server as leader. Heartbeats that followers
// forward are added to the same record.
func (h *Heartbeats) BeginTerm() *nodelifecycle.Heartbeats {
	term := nodelifecycle.NewHeartbeats(time.Now())
	h.term.Store(term)
	return term
}

// Term returns the heartbeats of this server's last term as leader, or nil if it has never been the leader.
func (h *Heartbeats) Term() *nodelifecycle.Heartbeats { return h.term.Load() }

// LastHeartbeat returns a node's last heartbeat in this server's last term as leader, or false if there was none.
func (h *Heartbeats) LastHeartbeat(node string) (at time.Time, ok bool) {
	if term := h.term.Load(); term != nil {
		return term.Last(node)
	}
	return time.Time{}, false
}

// Record records a heartbeat that has just arrived from a node.
func (h *Heartbeats) Record(node string) {
	if !h.Store.IsLeader() {
		h.enqueue(node, time.Now())
		return
	}
	if term := h.term.Load(); term != nil {
		term.Record(node, time.Now())
	}
}

// enqueue queues a heartbeat for the leader.
func (h *Heartbeats) enqueue(node string, at time.Time) {
	h.mu.Lock()
	if at.After(h.unsent[node]) {
		h.unsent[node] = at
	}
	h.mu.Unlock()
	wakeup.Send(h.wake)
}

// drain removes and returns the heartbeats to send.
func (h *Heartbeats) drain() map[string]time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	batch := h.unsent
	h.unsent = map[string]time.Time{}
	return batch
}

// Run sends heartbeats to the leader until ctx is done.
func (h *Heartbeats) Run(ctx context.Context) error {
	for {
		select {
		case <-h.wake:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if !backoff.Sleep(ctx, forwardInterval) { // let more heartbeats accumulate
			return context.Cause(ctx)
		}
		h.forwardToLeader(ctx, h.drain())
	}
}

// forwardToLeader sends heartbeats to the leader. It requeues those that it could not send, unless they are too
// old to matter.
func (h *Heartbeats) forwardToLeader(ctx context.Context, unsent map[string]time.Time) {
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	if err := h.sendAll(ctx, unsent); err != nil {
		h.Log.Debug("cannot forward heartbeats to the leader; retrying", "nodes", len(unsent), "err", err)
		for node, at := range unsent {
			if time.Since(at) < maxHeartbeatAge {
				h.enqueue(node, at)
			}
		}
	}
}

// sendAll sends heartbeats in batches, and removes the delivered ones from unsent.
func (h *Heartbeats) sendAll(ctx context.Context, unsent map[string]time.Time) error {
	leader, err := h.Leader(ctx)
	if err != nil {
		return err
	}
	for names := range slices.Chunk(slices.Collect(maps.Keys(unsent)), maxBatchSize) {
		ages := heartbeatAges{}
		for _, name := range names {
			ages[name] = time.Since(unsent[name])
		}
		if leader == "" { // this server has become the leader
			_, err = h.recordForwarded(ctx, ages)
		} else {
			err = h.toPeers.Do(ctx, http.MethodPost, peers.URL(leader, requestHeartbeats), ages, nil)
		}
		if err != nil {
			return err
		}
		for _, name := range names {
			delete(unsent, name)
		}
	}
	return nil
}

// recordForwarded records heartbeats that another server has forwarded.
func (h *Heartbeats) recordForwarded(_ context.Context, ages heartbeatAges) (bool, error) {
	term := h.term.Load()
	if term == nil || !h.Store.IsLeader() {
		return false, state.ErrNotLeader
	}
	now := time.Now()
	for name, age := range ages {
		term.RecordForwarded(name, now.Add(-max(age, 0)))
	}
	return true, nil
}
