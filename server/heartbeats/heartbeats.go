// Package heartbeats delivers the nodes' heartbeats to the leader. Agents send them to any server, and followers
// forward them.
package heartbeats

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mainstay-cluster/mainstay/controllers/nodelife"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// tellEvery is how long a follower batches heartbeats before it forwards them to the leader. It is much shorter
	// than the time for which a node may be silent.
	tellEvery = time.Second
	// tellTime bounds one attempt to send them.
	tellTime = 3 * time.Second
	// beatLife is the age at which a heartbeat is dropped, because it is too old to keep a node alive.
	beatLife = 20 * time.Second
	// beatsAtOnce is the batch size. It keeps a request well below package peers' limit of 64 KiB.
	beatsAtOnce = 500
)

// ages maps a node's name to the time since its last heartbeat.
type ages map[string]time.Duration

// request names the request with which a follower sends heartbeats to the leader.
const request = "seen"

// Heartbeats collects the heartbeats that this server receives from nodes. It is safe for concurrent use.
type Heartbeats struct {
	*peers.Peers
	toPeers http.RoundTripper                   // reaches the other servers
	term    atomic.Pointer[nodelife.Heartbeats] // from this server's last term as leader; nil before the first

	wake   chan struct{} // capacity 1: a token, not a queue
	mu     sync.Mutex
	unsent map[string]time.Time // newest heartbeat not yet forwarded, by node; guarded by mu
}

// New returns the Heartbeats of this server. toPeers reaches the other servers.
func New(p *peers.Peers, toPeers http.RoundTripper) *Heartbeats {
	h := &Heartbeats{
		Peers:   p,
		toPeers: toPeers,
		wake:    make(chan struct{}, 1),
		unsent:  map[string]time.Time{},
	}
	peers.Handle(p, request, h.hear)
	return h
}

// BeginTerm starts a new record of heartbeats, for a new term of this server as leader. Followers' heartbeats are added
// to it.
func (h *Heartbeats) BeginTerm() *nodelife.Heartbeats {
	term := nodelife.NewHeartbeats(time.Now())
	h.term.Store(term)
	return term
}

// Term returns the record of this server's last term as leader; nil before the first.
func (h *Heartbeats) Term() *nodelife.Heartbeats { return h.term.Load() }

// Seen notes that a node was heard from just now.
func (h *Heartbeats) Seen(node string) {
	if !h.Store.Leads() {
		h.note(node, time.Now())
		return
	}
	if term := h.term.Load(); term != nil {
		term.Seen(node, time.Now())
	}
}

// note queues a heartbeat for the leader.
func (h *Heartbeats) note(node string, at time.Time) {
	h.mu.Lock()
	if at.After(h.unsent[node]) {
		h.unsent[node] = at
	}
	h.mu.Unlock()
	select {
	case h.wake <- struct{}{}:
	default:
	}
}

// take removes and returns the heartbeats to send.
func (h *Heartbeats) take() map[string]time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	taken := h.unsent
	h.unsent = map[string]time.Time{}
	return taken
}

// putBack requeues heartbeats that could not be sent, unless they are too old to matter.
func (h *Heartbeats) putBack(unsent map[string]time.Time) {
	for node, at := range unsent {
		if time.Since(at) < beatLife {
			h.note(node, at)
		}
	}
}

// Run sends heartbeats to the leader until ctx ends.
func (h *Heartbeats) Run(ctx context.Context) error {
	for {
		select {
		case <-h.wake:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		select {
		case <-time.After(tellEvery): // more arrive in the meantime
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		h.tellLeader(ctx, h.take())
	}
}

// tellLeader sends heartbeats to the leader. It puts back those that it could not send.
func (h *Heartbeats) tellLeader(ctx context.Context, unsent map[string]time.Time) {
	ctx, cancel := context.WithTimeout(ctx, tellTime)
	defer cancel()
	if err := h.sendAll(ctx, unsent); err != nil {
		h.Log.Debug("cannot forward heartbeats to the leader yet: trying again", "nodes", len(unsent), "err", err)
		h.putBack(unsent)
	}
}

// sendAll sends heartbeats in batches, and removes the delivered ones from unsent.
func (h *Heartbeats) sendAll(ctx context.Context, unsent map[string]time.Time) error {
	leader, err := h.Leader(ctx)
	if err != nil {
		return err
	}
	for names := range slices.Chunk(slices.Collect(maps.Keys(unsent)), beatsAtOnce) {
		part := ages{}
		for _, name := range names {
			part[name] = time.Since(unsent[name])
		}
		if leader == "" { // this server has become the leader
			_, err = h.hear(ctx, part)
		} else {
			err = h.send(ctx, leader, part)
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

// send sends heartbeats to the leader in one request.
func (h *Heartbeats) send(ctx context.Context, leader string, heard ages) error {
	body, err := json.Marshal(heard)
	if err != nil {
		return fmt.Errorf("encode the request: %w", err)
	}
	req, err := peers.NewRequest(ctx, leader, request, body)
	if err != nil {
		return err
	}
	resp, err := h.toPeers.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("the server at %s answers %s", leader, resp.Status)
	}
	return nil
}

// hear notes heartbeats that another server has sent.
func (h *Heartbeats) hear(_ context.Context, heard ages) (bool, error) {
	term := h.term.Load()
	if term == nil || !h.Store.Leads() {
		return false, state.ErrNotLeader
	}
	now := time.Now()
	for name, age := range heard {
		term.SeenAt(name, now.Add(-max(age, 0)))
	}
	return true, nil
}
