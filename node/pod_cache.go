package node

import (
	"slices"
	"sync"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// podCache holds the newest relist of one Pod. A relist that began before the worker's last step may miss that step's
// effect, so each step marks the earlier relists as expired. The zero value is an empty cache. Safe for concurrent use.
type podCache struct {
	mu      sync.Mutex
	number  uint64      // number of the newest relist; 0 once take has returned it
	pod     runtime.Pod // the Pod's state in the newest relist
	fence   uint64      // relists with lower numbers have expired
	current bool        // a relist was taken since the last expire; if false, any relist wakes the worker
	blocked bool        // no step may begin before the next relist is taken
}

// store saves a relist of the Pod, with a zero Pod if the engine has none. It reports whether the worker must be woken
// up.
func (c *podCache) store(number uint64, pod runtime.Pod) (changed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if number < c.fence {
		return false
	}
	changed = !c.current || !samePodState(&c.pod, &pod)
	c.number, c.pod = number, pod
	return changed
}

// take returns the Pod as of the newest relist. ok is false if that relist was already taken or has expired.
func (c *podCache) take() (pod runtime.Pod, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.number == 0 || c.number < c.fence {
		return runtime.Pod{}, false
	}
	c.number = 0
	c.current = true
	c.blocked = false
	return c.pod, true
}

// expire makes the cache ignore relists before number.
func (c *podCache) expire(number uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fence = max(c.fence, number)
	c.current = false
}

// block expires relists before number, and forbids steps until a later relist is taken.
func (c *podCache) block(number uint64) {
	c.expire(number)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.blocked = true
}

// unblocked reports whether steps are allowed.
func (c *podCache) unblocked() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.blocked
}

// samePodState reports whether two relists of a Pod show the same state.
func samePodState(a, b *runtime.Pod) bool {
	return a.Sandbox == b.Sandbox && slices.EqualFunc(a.Containers, b.Containers, func(x, y runtime.Container) bool {
		return x.ID == y.ID &&
			x.Attempt == y.Attempt &&
			x.State == y.State &&
			x.Started.Equal(y.Started) &&
			x.Finished.Equal(y.Finished) &&
			x.ExitCode == y.ExitCode &&
			x.OOMKilled == y.OOMKilled &&
			x.SpecHash == y.SpecHash &&
			x.Drifted == y.Drifted &&
			(x.Signaled == y.Signaled || x.State != runtime.Exited) &&
			x.Message == y.Message
	})
}
