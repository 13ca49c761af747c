package routing

import (
	"sync"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
)

// forgetAfter is how long a removed Pod is remembered. Normally servers have dropped it from all EndpointSlices by
// then.
const forgetAfter = 10 * time.Minute

// Local is what a node knows about one of its own Pods, before any server does and while none can be reached.
type Local struct {
	Ready   bool
	Address string // empty if unknown
}

// locals holds this node's Pods. Safe for concurrent use.
type locals struct {
	wake chan struct{} // see Follower.wake

	mu      sync.Mutex
	pods    map[types.UID]Local     // guarded by mu
	gone    map[types.UID]time.Time // when each removed Pod ended; guarded by mu
	changed map[types.UID]bool      // since takeChanged; guarded by mu
}

func newLocals(wake chan struct{}) *locals {
	return &locals{
		wake:    wake,
		pods:    map[types.UID]Local{},
		gone:    map[types.UID]time.Time{},
		changed: map[types.UID]bool{},
	}
}

// SetLocal records the state of a Pod of this node. Until the first call for a Pod, the servers' view of it applies.
func (f *Follower) SetLocal(uid types.UID, now Local) { f.local.set(uid, now, time.Time{}) }

// EndLocal records that a Pod of this node is gone.
func (f *Follower) EndLocal(uid types.UID) { f.local.set(uid, Local{}, time.Now()) }

func (l *locals) set(uid types.UID, now Local, gone time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.gone, uid)
	if !gone.IsZero() {
		l.gone[uid] = gone
	}
	if was, known := l.pods[uid]; known && was == now {
		return
	}
	l.pods[uid] = now
	l.changed[uid] = true
	l.nudge()
}

func (l *locals) nudge() { nudge(l.wake) }

// nudge puts a token into wake, whose capacity is 1, unless there is one.
func nudge(wake chan struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

func (l *locals) takeChanged() map[types.UID]bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	changed := l.changed
	l.changed = map[types.UID]bool{}
	return changed
}

func (l *locals) forgetOld(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for uid, since := range l.gone {
		if now.Sub(since) > forgetAfter {
			delete(l.gone, uid)
			delete(l.pods, uid)
		}
	}
}

// correct returns s with the readiness and addresses that this node's own Pods have now, not as they were last
// reported. Only servers decide that a Pod is terminating. It returns s itself if nothing differs, and never changes
// it.
func (l *locals) correct(s *discoveryv1.EndpointSlice) *discoveryv1.EndpointSlice {
	l.mu.Lock()
	defer l.mu.Unlock()
	var corrected *discoveryv1.EndpointSlice
	for i := range s.Endpoints {
		e := &s.Endpoints[i]
		if e.TargetRef == nil {
			continue
		}
		pod, known := l.pods[e.TargetRef.UID]
		if !known || agrees(e, pod) {
			continue
		}
		if corrected == nil {
			corrected = s.DeepCopy()
		}
		e = &corrected.Endpoints[i]
		e.Conditions.Serving = ptr.To(pod.Ready)
		e.Conditions.Ready = ptr.To(acceptsNew(e, pod))
		if pod.Address != "" {
			e.Addresses = []string{pod.Address}
		}
	}
	if corrected == nil {
		return s
	}
	return corrected
}

// agrees reports whether an endpoint matches the local state of its Pod.
func agrees(e *discoveryv1.Endpoint, pod Local) bool {
	return ptr.Deref(e.Conditions.Serving, false) == pod.Ready &&
		ptr.Deref(e.Conditions.Ready, false) == acceptsNew(e, pod) &&
		(pod.Address == "" || len(e.Addresses) == 1 && e.Addresses[0] == pod.Address)
}

// acceptsNew reports whether a Pod should get new connections: it is ready and not terminating.
func acceptsNew(e *discoveryv1.Endpoint, pod Local) bool {
	return pod.Ready && !ptr.Deref(e.Conditions.Terminating, false)
}
