package routing

import (
	"context"
	"slices"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
)

// otherNodes is the minimum time that other nodes get to stop sending connections to a Pod after this node has stopped.
// All nodes hear of the change at the same time, and each needs a few milliseconds to update its rules, or a few
// hundred if overloaded. If this node needed longer, the others get that long too.
const otherNodes = time.Second

// drain is one call of Drain that is waiting.
type drain struct {
	uid  types.UID
	done chan struct{} // closed when no Service sends new connections to the Pod
	used bool          // a Service sent to the Pod during Drain, or stopped only as it terminates
}

// Drain waits until no Service sends new connections to a Pod of this node, or until ctx ends. It returns at once if
// none does.
func (f *Follower) Drain(ctx context.Context, uid types.UID) {
	if !f.isKnown() {
		return
	}
	start := time.Now()
	d := &drain{uid: uid, done: make(chan struct{})}
	f.mu.Lock()
	f.drains = append(f.drains, d)
	f.mu.Unlock()
	f.local.nudge()
	select {
	case <-d.done:
	case <-ctx.Done():
		return
	}
	if d.used && f.hasOtherSenders() {
		pause(ctx, max(otherNodes, time.Since(start)))
	}
}

// hasOtherSenders reports whether requests may still be on their way: from other nodes, or from an HTTP router.
func (f *Follower) hasOtherSenders() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.received.Peers) > 1 || len(f.received.Hosts) > 0
}

// endDrains ends each drain whose Pod gets no new connections under the current rules.
func (f *Follower) endDrains() {
	f.mu.Lock()
	defer f.mu.Unlock()
	var left []*drain
	for _, d := range f.drains {
		sent, leaving := f.leadsTo(d.uid)
		d.used = d.used || sent || leaving // leaving: other nodes may not have stopped yet
		if sent {
			left = append(left, d)
			continue
		}
		close(d.done)
	}
	f.drains = left
}

// leadsTo reports whether a Service sends new connections to a Pod, and whether one has stopped because the Pod is
// terminating.
func (f *Follower) leadsTo(uid types.UID) (sent, leaving bool) {
	isPod := func(e discoveryv1.Endpoint) bool { return e.TargetRef != nil && e.TargetRef.UID == uid }
	for _, byName := range f.view.Slices {
		for _, s := range byName {
			i := slices.IndexFunc(s.Endpoints, isPod)
			if i >= 0 {
				sent = sent || ptr.Deref(s.Endpoints[i].Conditions.Ready, false)
				leaving = leaving || ptr.Deref(s.Endpoints[i].Conditions.Terminating, false)
			}
		}
	}
	return sent, leaving
}
