package node

import (
	"slices"
	"sync"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// view holds the newest look at one Pod. A look that began before the worker's last step may miss that step's effect,
// so each step expires the earlier looks. The zero value has seen nothing. Safe for concurrent use.
type view struct {
	mu      sync.Mutex
	number  uint64      // of the newest look; 0 once it was taken
	pod     runtime.Pod // as the newest look showed it
	fence   uint64      // looks with lower numbers have expired
	current bool        // a look was taken since the last expire; if false, any look wakes the worker
	halted  bool        // no step may begin before the next look is taken
}

// show stores a look at the Pod, with a zero Pod if the engine has none. It reports whether the worker must wake up for
// it.
func (v *view) show(number uint64, pod runtime.Pod) (news bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if number < v.fence {
		return false
	}
	news = !v.current || !sameLook(&v.pod, &pod)
	v.number, v.pod = number, pod
	return news
}

// take returns the Pod as of the newest look. ok is false if that look was already taken or has expired.
func (v *view) take() (pod runtime.Pod, ok bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.number == 0 || v.number < v.fence {
		return runtime.Pod{}, false
	}
	v.number = 0
	v.current = true
	v.halted = false
	return v.pod, true
}

// expire makes the view ignore looks before number.
func (v *view) expire(number uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.fence = max(v.fence, number)
	v.current = false
}

// halt expires looks before number, and forbids steps until a later look is taken.
func (v *view) halt(number uint64) {
	v.expire(number)
	v.mu.Lock()
	defer v.mu.Unlock()
	v.halted = true
}

// clear reports whether steps are allowed.
func (v *view) clear() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return !v.halted
}

// sameLook reports whether two looks at a Pod show the same state.
func sameLook(a, b *runtime.Pod) bool {
	return a.Sandbox == b.Sandbox && slices.EqualFunc(a.Containers, b.Containers, func(x, y runtime.Container) bool {
		return x.ID == y.ID &&
			x.State == y.State &&
			x.Started.Equal(y.Started) &&
			x.Finished.Equal(y.Finished) &&
			x.ExitCode == y.ExitCode &&
			x.OOMKilled == y.OOMKilled &&
			x.SpecHash == y.SpecHash &&
			x.Altered == y.Altered &&
			x.Message == y.Message
	})
}
