package serve

import (
	"context"
	"slices"
	"sync"
	"time"
)

const (
	// handshakesAtOnce limits concurrent handshakes, which are mostly CPU-bound. If thousands of clients reconnect at
	// once, serving them all together would make every one time out. At this limit, handshakes finish long before their
	// clients give up, even on a third of a core.
	handshakesAtOnce = 128
	// handshakeTurn bounds how long a client holds a slot, so that slow or silent clients cannot block others.
	handshakeTurn = 250 * time.Millisecond
)

// handshakes limits the number of concurrent handshakes. The newest client goes first, because one that has waited long
// has probably given up and will retry.
type handshakes struct {
	mu      sync.Mutex
	present int             // slots in use; guarded by mu
	waiting []chan struct{} // one channel per client, the newest last; closed to let it in; guarded by mu
}

// enter waits for a slot. The slot is released when leave is called, or after handshakeTurn. leave may be called more
// than once.
func (h *handshakes) enter(ctx context.Context) (leave func(), err error) {
	if turn := h.ask(); turn != nil {
		select {
		case <-turn:
		case <-ctx.Done():
			h.withdraw(turn)
			return nil, context.Cause(ctx)
		}
	}
	end := sync.OnceFunc(h.next)
	timer := time.AfterFunc(handshakeTurn, end)
	return func() {
		timer.Stop()
		end()
	}, nil
}

// ask takes a free slot and returns nil. If none is free, it returns a channel that is closed when the caller gets one.
func (h *handshakes) ask() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.present < handshakesAtOnce {
		h.present++
		return nil
	}
	turn := make(chan struct{})
	h.waiting = append(h.waiting, turn)
	return turn
}

// withdraw stops waiting. If a slot was granted in the meantime, it goes to the next client.
func (h *handshakes) withdraw(turn <-chan struct{}) {
	h.mu.Lock()
	i := slices.IndexFunc(h.waiting, func(other chan struct{}) bool { return other == turn })
	if i >= 0 {
		h.waiting = slices.Delete(h.waiting, i, i+1)
	}
	h.mu.Unlock()
	if i < 0 {
		h.next()
	}
}

// next hands a slot to the newest waiting client, or frees it.
func (h *handshakes) next() {
	h.mu.Lock()
	defer h.mu.Unlock()
	last := len(h.waiting) - 1
	if last < 0 {
		h.present--
		return
	}
	close(h.waiting[last])
	h.waiting = h.waiting[:last]
}
