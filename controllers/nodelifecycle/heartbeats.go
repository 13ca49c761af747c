package nodelifecycle

import (
	"sync"
	"time"
)

const (
	// monitorGracePeriod is how long a node may go without a heartbeat before it is marked unreachable. Every poll of
	// an agent starts with a heartbeat and lasts at most 10 s, so this allows for two polls.
	monitorGracePeriod = 20 * time.Second
	// maxHeartbeatAge is how old the last heartbeat of a healthy node can be: one poll plus network latency.
	maxHeartbeatAge = 12 * time.Second
)

// Heartbeats holds the time of each node's last heartbeat. It lives on the leader for one term. For a node without
// a heartbeat in this term, the time counts from the term's start, so that a new leader gives every node the full grace
// period. If Heartbeats is nil, no node is ever marked unreachable. It is safe for concurrent use.
type Heartbeats struct {
	termStart time.Time

	mu   sync.Mutex
	last map[string]time.Time // keyed by node name; guarded by mu
}

// NewHeartbeats returns the heartbeats of a term that starts now.
func NewHeartbeats(now time.Time) *Heartbeats {
	return &Heartbeats{termStart: now, last: map[string]time.Time{}}
}

// Record records a heartbeat.
func (h *Heartbeats) Record(node string, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.last[node] = now
}

// RecordForwarded records a heartbeat that another server has forwarded, unless a newer one is known.
func (h *Heartbeats) RecordForwarded(node string, at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if at.After(h.last[node]) {
		h.last[node] = at
	}
}

// Last returns the time of a node's last heartbeat in this term, or false if there was none.
func (h *Heartbeats) Last(node string) (at time.Time, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	at, ok = h.last[node]
	return at, ok
}

// lastOrTermStart returns the time of a node's last heartbeat, or the start of the term if there was none.
func (h *Heartbeats) lastOrTermStart(node string) time.Time {
	if last, ok := h.Last(node); ok {
		return last
	}
	return h.termStart
}

// graceRemaining returns how much longer a node may go without a heartbeat. The node is unreachable if the result is
// not positive.
func (h *Heartbeats) graceRemaining(node string, now time.Time) time.Duration {
	if h == nil {
		return monitorGracePeriod
	}
	return h.lastOrTermStart(node).Add(monitorGracePeriod).Sub(now)
}

// isFresh reports whether a node's last heartbeat is as recent as that of a healthy node.
func (h *Heartbeats) isFresh(node string, now time.Time) bool {
	last, ok := h.Last(node)
	return ok && now.Sub(last) <= maxHeartbeatAge
}

// startupGraceEnd returns the time after which Pods may be evicted from unreachable nodes. Before that, nodes that were
// unreachable when the term started may not have had time to send a heartbeat.
func (h *Heartbeats) startupGraceEnd() time.Time {
	if h == nil {
		return time.Time{}
	}
	return h.termStart.Add(monitorGracePeriod)
}
