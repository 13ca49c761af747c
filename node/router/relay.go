package router

import (
	"context"
	"os"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/node/network/relay"
)

// ipv6Relay runs the relay for IPv6 clients of published ports. It has nothing to do with HTTP, but needs what routers
// have: a process that outlives the agent, and a hot restart. Safe for concurrent use.
type ipv6Relay struct {
	*relay.Relay
	config Config

	mu      sync.Mutex
	sockets *relay.Sockets // nil until they are opened or inherited; guarded by mu
	openErr error          // guarded by mu
	closed  bool           // another router has taken over; guarded by mu
}

// run serves until ctx ends, or until another router has taken over and all connections are closed.
func (r *ipv6Relay) run(ctx context.Context) error {
	if !r.config.Relay.IsValid() {
		return nil
	}
	sockets, err := r.open(ctx)
	for err != nil && backoff.Sleep(ctx, listenRetryInterval) {
		sockets, err = r.open(ctx)
	}
	if r.config.OnRelayOpen != nil {
		r.config.OnRelayOpen()
	}
	if sockets != nil {
		r.Serve(ctx, sockets)
	}
	return nil
}

// open returns the sockets, and opens them if necessary. There are none if another router has taken over.
func (r *ipv6Relay) open(ctx context.Context) (*relay.Sockets, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.openErr = nil
	if r.sockets == nil && !r.closed {
		r.sockets, r.openErr = relay.Open(ctx, r.config.Relay)
	}
	return r.sockets, r.openErr
}

// inherit uses the sockets of the previous router, if it has sent any and this one needs them.
func (r *ipv6Relay) inherit(files []*os.File) (err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(files) > 0 && r.config.Relay.IsValid() {
		r.sockets, err = relay.Inherit(files)
	}
	return err
}

// dupSockets returns copies of the sockets, if they are open.
func (r *ipv6Relay) dupSockets() ([]*os.File, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sockets == nil {
		return nil, nil
	}
	return r.sockets.Files()
}

// stopAccepting closes the sockets, which another router has taken over. Existing TCP connections stay open.
func (r *ipv6Relay) stopAccepting() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	if r.sockets != nil {
		r.sockets.Close()
		r.sockets = nil
	}
}

func (r *ipv6Relay) problems() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.openErr == nil {
		return nil
	}
	return []string{"published ports are not served to IPv6 clients: " + r.openErr.Error()}
}
