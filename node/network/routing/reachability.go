package routing

import (
	"context"
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
)

const (
	// pingInterval is the minimum length of a round of pings. Together with failureThreshold, it determines how soon a
	// dead node is detected. Within two seconds, traffic avoids the dead node and another node announces its addresses.
	// Servers wait longer, twenty seconds, because they then replace the node's Pods.
	pingInterval = 400 * time.Millisecond
	// pingIntervalPerNode makes a round longer in very large clusters: at most 200 pings a second.
	pingIntervalPerNode = 5 * time.Millisecond
	// A node counts as unreachable after failureThreshold consecutive missed rounds, and as reachable again after
	// successThreshold consecutive replies.
	failureThreshold = 3
	successThreshold = 3
)

// Ping pings every host once and returns, after wait, the hosts that replied.
type Ping func(ctx context.Context, hosts []netip.Addr, wait time.Duration) (replied map[netip.Addr]bool, err error)

// pingState is the history of pings to another node.
type pingState struct {
	address     netip.Addr
	everReplied bool // a node that has never replied may be behind a firewall
	unreachable bool
	streak      int // consecutive rounds that contradict the unreachable field
}

// record records whether the node has replied in a round. It reports whether its reachability has changed.
func (s *pingState) record(replied bool) (changed bool) {
	s.everReplied = s.everReplied || replied
	if contradicts := s.everReplied && replied == s.unreachable; !contradicts {
		s.streak = 0
		return false
	}
	s.streak++
	if replied && s.streak < successThreshold || !replied && s.streak < failureThreshold {
		return false
	}
	s.unreachable = !replied
	s.streak = 0
	return true
}

// reachability records which nodes cannot be reached from this one. Safe for concurrent use.
type reachability struct {
	wake wakeup.Signal // see Follower.wake

	mu          sync.Mutex
	unreachable map[string]bool // guarded by mu
	changed     map[string]bool // nodes changed since the last takeChanged; guarded by mu
}

func newReachability(wake wakeup.Signal) *reachability {
	return &reachability{wake: wake, unreachable: map[string]bool{}, changed: map[string]bool{}}
}

func (r *reachability) isUnreachable(node string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.unreachable[node]
}

func (r *reachability) anyUnreachable() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.unreachable) > 0
}

func (r *reachability) unreachableNodes() map[string]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.unreachable)
}

func (r *reachability) takeChanged() map[string]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	changed := r.changed
	r.changed = map[string]bool{}
	return changed
}

// record stores the nodes whose reachability changed in one round. It does so atomically: if two nodes fail together,
// neither may count as the other's fallback.
func (r *reachability) record(flipped map[string]*pingState) {
	if len(flipped) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for node, state := range flipped {
		delete(r.unreachable, node)
		if state.unreachable {
			r.unreachable[node] = true
		}
		r.changed[node] = true
	}
	r.wake.Send()
}

// runPingLoop pings the other nodes repeatedly until ctx is done.
func (f *Follower) runPingLoop(ctx context.Context) error {
	if f.cfg.Ping == nil {
		return nil
	}
	states := map[string]*pingState{}
	for ctx.Err() == nil {
		hosts := f.syncPingTargets(states)
		if len(hosts) == 0 {
			f.peersChanged.Wait(ctx)
			continue
		}
		wait := max(pingInterval, time.Duration(len(hosts))*pingIntervalPerNode)
		replied, err := f.cfg.Ping(ctx, hosts, wait)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			f.cfg.Log.Debug("cannot ping other nodes", "err", err)
			backoff.Sleep(ctx, wait)
			continue
		}
		f.reportReachability(recordRound(states, replied))
	}
	return nil
}

// recordRound records a round for all nodes and returns the nodes whose reachability has changed.
func recordRound(states map[string]*pingState, replied map[netip.Addr]bool) map[string]*pingState {
	flipped := map[string]*pingState{}
	for node, state := range states {
		if state.record(replied[state.address]) {
			flipped[node] = state
		}
	}
	return flipped
}

// syncPingTargets syncs states with the cluster's other nodes and returns their addresses.
func (f *Follower) syncPingTargets(states map[string]*pingState) (hosts []netip.Addr) {
	f.mu.Lock()
	peers := make(map[string]netip.Addr, len(f.received.Peers))
	isEncrypted := f.received.IsEncrypted()
	for name, peer := range f.received.Peers {
		address, err := netip.ParseAddr(peer.Address)
		if pods, podsErr := netip.ParsePrefix(peer.PodCIDR); isEncrypted { // only the tunnel counts
			address, err = pods.Addr().Next(), podsErr
		}
		if err == nil && name != f.cfg.Node {
			peers[name] = address
			hosts = append(hosts, address)
		}
	}
	f.mu.Unlock()
	recovered := map[string]*pingState{}
	for name, state := range states {
		if peers[name] != state.address {
			delete(states, name) // the node is gone, or is a different host now
			if state.unreachable {
				state.unreachable = false
				recovered[name] = state
			}
		}
	}
	f.reachability.record(recovered)
	for name, address := range peers {
		if states[name] == nil {
			states[name] = &pingState{address: address}
		}
	}
	return hosts
}

func (f *Follower) reportReachability(flipped map[string]*pingState) {
	f.reachability.record(flipped)
	for node, state := range flipped {
		if state.unreachable {
			f.cfg.Log.Warn("node is unreachable; Services avoid its endpoints until it recovers",
				"node", node, "address", state.address)
		} else {
			f.cfg.Log.Info("node is reachable again", "node", node, "address", state.address)
		}
	}
}
