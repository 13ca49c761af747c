package serve

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"sync"

	"github.com/mainstay-cluster/mainstay/node/link/calls"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
)

// handshakeTimeout bounds a handshake.
const handshakeTimeout = headTimeout

// Port serves raft, agents and HTTP on one TLS port. As a net.Listener, it returns the connections for HTTP. The others
// bypass the HTTP server: it would close raft's connections when it stops, and keep a goroutine for each agent.
type Port struct {
	net.Listener
	config *tls.Config // allows raftlog.Protocols to servers only
	raft   *raftlog.Streams
	agents func(ctx context.Context, conn *tls.Conn) // returns when the connection ends, or soon after ctx does
	turns  handshakes
	web    chan accepted
	closed chan struct{}
	once   sync.Once
}

// accepted is a result of Accept.
type accepted struct {
	conn net.Conn
	err  error
}

// NewPort makes a Port for a TCP listener. config must allow raft's protocols to servers only. agents serves the
// connection of an agent.
func NewPort(
	listener net.Listener, config *tls.Config, raft *raftlog.Streams, agents func(context.Context, *tls.Conn),
) *Port {
	p := &Port{
		Listener: listener,
		config:   config.Clone(),
		raft:     raft,
		agents:   agents,
		web:      make(chan accepted),
		closed:   make(chan struct{}),
	}
	p.config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if err := p.takeTurn(hello); err != nil || config.GetConfigForClient == nil {
			return nil, err
		}
		return config.GetConfigForClient(hello)
	}
	return p
}

// arrival is a client during its handshake.
type arrival struct{ leave func() }

type arrivalKey struct{}

// takeTurn waits for a handshake slot. TLS calls it after reading the ClientHello, before the expensive work. Raft
// connections skip the queue, so that servers do not wait behind agents.
func (p *Port) takeTurn(hello *tls.ClientHelloInfo) error {
	forRaft := func(protocol string) bool { return slices.Contains(raftlog.Protocols(), protocol) }
	if slices.ContainsFunc(hello.SupportedProtos, forRaft) {
		return nil
	}
	leave, err := p.turns.enter(hello.Context())
	if err == nil {
		hello.Context().Value(arrivalKey{}).(*arrival).leave = leave
	}
	return err
}

// Run accepts connections until the listener is closed or ctx ends. Agents' connections end with it.
func (p *Port) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel() // ends handshakes that are under way
	for {
		conn, err := p.Listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			p.pass(accepted{err: err}) // the HTTP server decides whether to retry, and backs off
			continue
		}
		clients.Go(func() { p.dispatch(ctx, tls.Server(conn, p.config)) })
	}
}

// dispatch routes a connection by its protocol. Failed handshakes go to the HTTP server, which sees the same error and
// can answer it.
func (p *Port) dispatch(ctx context.Context, conn *tls.Conn) {
	err := p.handshake(ctx, conn)
	switch protocol := conn.ConnectionState().NegotiatedProtocol; {
	case err == nil && protocol == calls.Protocol:
		p.agents(ctx, conn)
	case err == nil && slices.Contains(raftlog.Protocols(), protocol):
		p.raft.Take(protocol, conn)
	default:
		p.pass(accepted{conn: conn})
	}
}

// handshake performs the TLS handshake.
func (p *Port) handshake(ctx context.Context, conn *tls.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	client := &arrival{leave: func() {}}
	defer func() { client.leave() }()
	return conn.HandshakeContext(context.WithValue(ctx, arrivalKey{}, client))
}

func (p *Port) pass(a accepted) {
	select {
	case p.web <- a:
	case <-p.closed:
		if a.conn != nil {
			_ = a.conn.Close()
		}
	}
}

// Accept implements net.Listener.
func (p *Port) Accept() (net.Conn, error) {
	select {
	case a := <-p.web:
		return a.conn, a.err
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (p *Port) Close() error {
	p.once.Do(func() { close(p.closed) })
	return p.Listener.Close()
}
