// Package apirelay makes the Service default/kubernetes work where the way to the servers is IPv6. Pods and Services
// have IPv4 addresses, and the kernel does not translate between the families. So the Service leads to a port at the
// node's gateway, whose connections are relayed. TLS stays between the Pod and the server. On other nodes, the package
// does nothing. Start at Relay.Redirect.
package apirelay

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/hostnet"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/network/relay"
)

const (
	// defaultPort is the relay's port, unless another process uses it. NetworkPolicies see this port.
	defaultPort = 7446
	// dialTimeout is how long a server has before the next one is tried. It allows for one lost packet.
	dialTimeout = 2 * time.Second
)

// Config configures a Relay.
type Config struct {
	Node    string   // this node's name
	Servers []string // host:port at which the agent reaches servers; used if no server has an IPv6 endpoint
}

// Relay relays connections from the node's Pods to the servers. Its methods are safe for concurrent use.
type Relay struct {
	config Config
	opened wakeup.Signal // there is a new listener

	mu       sync.Mutex   // guards the fields below
	listener net.Listener // nil while no relay is needed
	pods     netip.Prefix // the range that listener serves
	servers  []string
}

// New returns a Relay that does nothing before Run and Redirect.
func New(config Config) *Relay { return &Relay{config: config, opened: wakeup.New()} }

// listen makes the relay serve a range of Pods, and returns its address.
func (r *Relay) listen(ctx context.Context, pods netip.Prefix, servers []string) (netip.AddrPort, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.servers = servers
	if r.listener == nil || r.pods != pods {
		listener, err := listenAt(ctx, pods.Masked().Addr().Next())
		if err != nil {
			return netip.AddrPort{}, fmt.Errorf("relay Pods' connections to the API: %w", err)
		}
		r.replaceListener(listener)
		r.pods = pods
		r.opened.Send()
	}
	return r.listener.Addr().(*net.TCPAddr).AddrPort(), nil
}

// closeListener stops accepting connections. Established ones go on.
func (r *Relay) closeListener() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.replaceListener(nil)
}

// replaceListener closes the present listener. The caller holds mu.
func (r *Relay) replaceListener(listener net.Listener) {
	if r.listener != nil {
		_ = r.listener.Close()
	}
	r.listener = listener
}

func listenAt(ctx context.Context, gateway netip.Addr) (net.Listener, error) {
	config := net.ListenConfig{Control: hostnet.FreeBind}
	listener, err := config.Listen(ctx, "tcp4", netip.AddrPortFrom(gateway, defaultPort).String())
	if errors.Is(err, syscall.EADDRINUSE) {
		return config.Listen(ctx, "tcp4", netip.AddrPortFrom(gateway, 0).String())
	}
	return listener, err
}

// Run relays connections until ctx is done.
func (r *Relay) Run(ctx context.Context) error {
	var relaying sync.WaitGroup
	defer relaying.Wait()
	defer r.closeListener()
	for r.opened.Wait(ctx) {
		r.mu.Lock()
		listener, pods := r.listener, r.pods
		r.mu.Unlock()
		if listener != nil {
			relaying.Go(func() { r.accept(ctx, listener, pods) })
		}
	}
	return nil
}

// accept relays the connections from a range of Pods. It tries the servers in random order.
func (r *Relay) accept(ctx context.Context, listener net.Listener, pods netip.Prefix) {
	relay.Serve(ctx, listener.(*net.TCPListener), func(conn *net.TCPConn) {
		if !pods.Contains(conn.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()) {
			_ = conn.Close()
			return
		}
		r.mu.Lock()
		servers := slices.Clone(r.servers)
		r.mu.Unlock()
		rand.Shuffle(len(servers), reflect.Swapper(servers))
		relay.Connect(ctx, conn, dialTimeout, servers...)
	})
}
