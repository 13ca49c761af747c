package routing

import (
	"context"
	"maps"
	"net/netip"
	"sync"
	"time"
)

const (
	// pingEvery is the minimum length of a round of pings. Together with lostAfter, it ensures that within two seconds
	// of a node's death, traffic avoids it and another node answers for its addresses. Servers wait for twenty seconds,
	// because they then replace its Pods.
	pingEvery = 400 * time.Millisecond
	// pingsEach makes a round longer where there are very many nodes: at most 200 pings a second.
	pingsEach = 5 * time.Millisecond
	// A node counts as lost after missing lostAfter rounds in a row, and as back after answering backAfter in a row.
	lostAfter = 3
	backAfter = 3
)

// Ping pings every host once and returns, after wait, those that answered.
type Ping func(ctx context.Context, hosts []netip.Addr, wait time.Duration) (answered map[netip.Addr]bool, err error)

// contact is the history of pings to another node.
type contact struct {
	address netip.Addr
	heard   bool // it has answered at least once; a node that never did may be behind a firewall
	lost    bool
	streak  int // rounds in a row that contradict lost
}

// answered records a round in which the node answered. It reports whether lost has changed.
func (c *contact) answered() (changed bool) {
	c.heard = true
	if !c.lost {
		c.streak = 0
		return false
	}
	return c.countTowardFlip(backAfter)
}

// missed records a round in which the node did not answer. It reports whether lost has changed.
func (c *contact) missed() (changed bool) {
	if !c.heard || c.lost {
		c.streak = 0
		return false
	}
	return c.countTowardFlip(lostAfter)
}

// countTowardFlip counts a round that contradicts lost, and flips lost after enough of them in a row.
func (c *contact) countTowardFlip(enough int) (changed bool) {
	if c.streak++; c.streak < enough {
		return false
	}
	c.lost = !c.lost
	c.streak = 0
	return true
}

// reach records which nodes cannot be reached from this one. Safe for concurrent use.
type reach struct {
	wake chan struct{} // see Follower.wake

	mu      sync.Mutex
	lost    map[string]bool // guarded by mu
	changed map[string]bool // since takeChanged; guarded by mu
}

func newReach(wake chan struct{}) *reach {
	return &reach{wake: wake, lost: map[string]bool{}, changed: map[string]bool{}}
}

func (r *reach) isLost(node string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.lost[node]
}

func (r *reach) anyLost() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.lost) > 0
}

func (r *reach) allLost() map[string]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.lost)
}

func (r *reach) takeChanged() map[string]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	changed := r.changed
	r.changed = map[string]bool{}
	return changed
}

// record stores the nodes that were lost or came back in one round. It does so atomically: if two are lost together,
// neither may stand in for the other.
func (r *reach) record(flipped map[string]*contact) {
	if len(flipped) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for node, c := range flipped {
		delete(r.lost, node)
		if c.lost {
			r.lost[node] = true
		}
		r.changed[node] = true
	}
	nudge(r.wake)
}

// watch pings the other nodes, round after round, until ctx ends.
func (f *Follower) watch(ctx context.Context) error {
	if f.cfg.Ping == nil {
		return nil
	}
	contacts := map[string]*contact{}
	for ctx.Err() == nil {
		hosts := f.refresh(contacts)
		wait := max(pingEvery, time.Duration(len(hosts))*pingsEach)
		answered, err := f.cfg.Ping(ctx, hosts, wait)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			f.cfg.Log.Debug("cannot ping other nodes", "err", err)
			pause(ctx, wait)
			continue
		}
		f.reportReach(recordRound(contacts, answered))
	}
	return nil
}

// recordRound records a round in all contacts and returns the contacts whose lost flag has changed.
func recordRound(contacts map[string]*contact, answered map[netip.Addr]bool) map[string]*contact {
	flipped := map[string]*contact{}
	for node, c := range contacts {
		count := c.missed
		if answered[c.address] {
			count = c.answered
		}
		if count() {
			flipped[node] = c
		}
	}
	return flipped
}

// refresh brings contacts in line with the cluster's other nodes and returns their addresses.
func (f *Follower) refresh(contacts map[string]*contact) (hosts []netip.Addr) {
	f.mu.Lock()
	peers := make(map[string]netip.Addr, len(f.received.Peers))
	for name, peer := range f.received.Peers {
		if address, err := netip.ParseAddr(peer.Address); err == nil && name != f.cfg.Node {
			peers[name] = address
			hosts = append(hosts, address)
		}
	}
	f.mu.Unlock()
	found := map[string]*contact{}
	for name, c := range contacts {
		if peers[name] != c.address {
			delete(contacts, name) // the node is gone, or is another machine now
			if c.lost {
				c.lost = false
				found[name] = c
			}
		}
	}
	f.reach.record(found)
	for name, address := range peers {
		if contacts[name] == nil {
			contacts[name] = &contact{address: address}
		}
	}
	return hosts
}

func (f *Follower) reportReach(flipped map[string]*contact) {
	f.reach.record(flipped)
	for node, c := range flipped {
		if c.lost {
			f.cfg.Log.Warn("a node does not answer: Services avoid it until it does",
				"node", node, "address", c.address)
		} else {
			f.cfg.Log.Info("a node answers again", "node", node, "address", c.address)
		}
	}
}
