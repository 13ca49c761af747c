package simulation

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"syscall"

	"google.golang.org/grpc/test/bufconn"

	"github.com/mainstay-cluster/mainstay/server"
)

// memoryNetwork connects servers without sockets, which would stop virtual time. The zero value is ready, and it is
// safe for concurrent use.
type memoryNetwork struct {
	mu       sync.Mutex
	ports    map[netip.AddrPort]*bufconn.Listener // guarded by mu
	conns    map[*memoryConn]bool                 // the dialing ends; guarded by mu
	isolated netip.AddrPort                       // guarded by mu
}

type memoryPort struct {
	*bufconn.Listener
	address netip.AddrPort
}

func (p memoryPort) Addr() net.Addr { return net.TCPAddrFromAddrPort(p.address) }

func (p memoryPort) Accept() (net.Conn, error) {
	conn, err := p.Listener.Accept()
	if err != nil {
		return nil, net.ErrClosed // it has no other reason
	}
	return conn, nil
}

type memoryConn struct {
	net.Conn
	network  *memoryNetwork
	from, to netip.AddrPort
}

// Write drops what is sent to or from an isolated server, so that only a timeout shows the fault.
func (c *memoryConn) Write(p []byte) (int, error) {
	c.network.mu.Lock()
	isCut := c.touches(c.network.isolated)
	c.network.mu.Unlock()
	if isCut {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func (c *memoryConn) Close() error {
	c.network.mu.Lock()
	delete(c.network.conns, c)
	c.network.mu.Unlock()
	return c.Conn.Close()
}

func (c *memoryConn) touches(address netip.AddrPort) bool {
	return c.from == address || c.to == address
}

// attach opens the port of a server.
func (n *memoryNetwork) attach(address netip.AddrPort) server.Network {
	const bufferSize = 256 << 10
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ports == nil {
		n.ports, n.conns = map[netip.AddrPort]*bufconn.Listener{}, map[*memoryConn]bool{}
	}
	n.ports[address] = bufconn.Listen(bufferSize)
	return server.Network{
		Listener: memoryPort{n.ports[address], address},
		Dial: func(ctx context.Context, _, to string) (net.Conn, error) {
			return n.dial(ctx, address, netip.MustParseAddrPort(to))
		},
	}
}

func (n *memoryNetwork) dial(ctx context.Context, from, to netip.AddrPort) (net.Conn, error) {
	refused := &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	n.mu.Lock()
	port := n.ports[to]
	n.mu.Unlock()
	if port == nil {
		return nil, refused
	}
	pipe, err := port.DialContext(ctx)
	if err != nil {
		return nil, refused
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ports[from] == nil || n.ports[to] != port {
		pipe.Close()
		return nil, refused
	}
	conn := &memoryConn{Conn: pipe, network: n, from: from, to: to}
	n.conns[conn] = true
	return conn, nil
}

// detach ends all connections of a server, as its crash does.
func (n *memoryNetwork) detach(address netip.AddrPort) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.ports, address)
	n.reset(address)
}

// isolate cuts a server off from the others. heal resets its connections, which have lost data.
func (n *memoryNetwork) isolate(address netip.AddrPort) (heal func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isolated = address
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.isolated = netip.AddrPort{}
		n.reset(address)
	}
}

// reset closes the connections of a server. The caller holds mu.
func (n *memoryNetwork) reset(address netip.AddrPort) {
	for conn := range n.conns {
		if conn.touches(address) {
			delete(n.conns, conn)
			conn.Conn.Close()
		}
	}
}
