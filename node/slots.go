package node

import (
	"context"
	"sync"
)

// slots bounds how many starts the engine works on at once. Containers have priority over sandboxes, so that one Pod
// finishes starting before the next begins. The first Pod is then ready sooner, and the last one is not delayed.
type slots struct {
	mu         sync.Mutex
	free       int             // guarded by mu
	containers []chan struct{} // waiting, oldest first; guarded by mu
	sandboxes  []chan struct{} // waiting, oldest first; guarded by mu
}

func newSlots(n int) *slots { return &slots{free: n} }

// acquire waits for a slot in queue, which is &s.containers or &s.sandboxes. On success the caller must call release.
func (s *slots) acquire(ctx context.Context, queue *[]chan struct{}) error {
	s.mu.Lock()
	if s.free > 0 {
		s.free--
		s.mu.Unlock()
		return nil
	}
	granted := make(chan struct{})
	*queue = append(*queue, granted)
	s.mu.Unlock()
	select {
	case <-granted:
		return nil
	case <-ctx.Done():
		s.leave(queue, granted)
		return context.Cause(ctx)
	}
}

// leave gives up a place in the queue. If the slot came at the last moment, leave passes it on.
func (s *slots) leave(queue *[]chan struct{}, granted chan struct{}) {
	s.mu.Lock()
	for i, waiting := range *queue {
		if waiting == granted {
			*queue = append((*queue)[:i], (*queue)[i+1:]...)
			s.mu.Unlock()
			return
		}
	}
	s.mu.Unlock()
	s.release()
}

// release hands a slot to the next in line, or frees it.
func (s *slots) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, queue := range []*[]chan struct{}{&s.containers, &s.sandboxes} {
		if len(*queue) > 0 {
			close((*queue)[0])
			*queue = (*queue)[1:]
			return
		}
	}
	s.free++
}
