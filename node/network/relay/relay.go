// Package relay forwards connections to Pods in user space, where the kernel cannot: from 127.0.0.1 to node ports, and
// from IPv6 clients to the Pods' IPv4 addresses. A Pod sees the node as its client, so the relay itself checks who may
// connect. It does not decide what is served. Start at Relay, then at Loopback or Sockets.
package relay

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

const (
	// dialTimeout bounds the time to connect to a target.
	dialTimeout = 10 * time.Second
	// retryDelay is the pause after an error of a socket, such as too many open files.
	retryDelay = 100 * time.Millisecond
)

// Relay forwards TCP connections and UDP flows. Safe for concurrent use.
type Relay struct {
	ports       atomic.Pointer[portIndex]
	connections *quota
	flows       *flowTable
}

// New returns a Relay without ports.
func New(log *slog.Logger) *Relay {
	r := &Relay{connections: newQuota("TCP connections", log), flows: newFlowTable(log)}
	r.ports.Store(&portIndex{})
	return r
}

// SetPorts replaces what is served. Open TCP connections stay, as in the kernel. UDP flows never close by themselves,
// so those that would no longer be accepted are ended.
func (r *Relay) SetPorts(ports []Port) {
	index := newPortIndex(ports)
	r.ports.Store(&index)
	r.flows.endForbidden(index)
}

// Connections returns the number of open TCP connections.
func (r *Relay) Connections() int { return r.connections.inUse() }

// serveTCP relays connections until the listener is closed, and returns when all of them are closed.
func (r *Relay) serveTCP(ctx context.Context, l *net.TCPListener) {
	Serve(ctx, l, func(conn *net.TCPConn) {
		client := addressOf(conn.RemoteAddr()).Addr()
		target, ok := r.ports.Load().find(corev1.ProtocolTCP, addressOf(conn.LocalAddr())).choose(client)
		if !ok || !r.connections.acquire(client) {
			reset(conn)
			return
		}
		defer r.connections.release(client)
		Connect(ctx, conn, dialTimeout, target.String())
	})
}

// Serve calls handle for each connection, concurrently. It returns once the listener is closed, and all calls have
// returned.
func Serve(ctx context.Context, l *net.TCPListener, handle func(*net.TCPConn)) {
	var relaying sync.WaitGroup
	defer relaying.Wait()
	for {
		conn, err := l.AcceptTCP()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			backoff.Sleep(ctx, retryDelay)
		default:
			relaying.Go(func() { handle(conn) })
		}
	}
}

func addressOf(a net.Addr) netip.AddrPort {
	address := a.(*net.TCPAddr).AddrPort()
	return netip.AddrPortFrom(address.Addr().Unmap(), address.Port())
}

// reset closes a connection with a reset, which is the only way to report a failure to the client.
func reset(conn *net.TCPConn) {
	_ = conn.SetLinger(0) // an error means that the connection is closed
	conn.Close()
}

// Connect relays a client to the first target that accepts a connection within timeout, until both sides have closed or
// ctx is done. It resets the client if there is none.
func Connect(ctx context.Context, client *net.TCPConn, timeout time.Duration, targets ...string) {
	dialer := net.Dialer{Timeout: timeout}
	for _, target := range targets {
		if server, err := dialer.DialContext(ctx, "tcp", target); err == nil {
			splice(ctx, client, server.(*net.TCPConn))
			return
		}
	}
	reset(client)
}

func splice(ctx context.Context, client, server *net.TCPConn) {
	defer client.Close()
	defer server.Close()
	defer context.AfterFunc(ctx, func() { reset(client); reset(server) })()
	var upstream sync.WaitGroup
	upstream.Go(func() { copyStream(server, client) })
	copyStream(client, server)
	upstream.Wait()
}

// copyStream copies one direction of a connection, and propagates its close.
func copyStream(to, from *net.TCPConn) {
	if _, err := io.Copy(to, from); err != nil {
		reset(to) // a normal close would make a truncated stream look complete
		reset(from)
		return
	}
	_ = to.CloseWrite() // an error means that the connection is closed
}
