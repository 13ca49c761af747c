package router

import (
	"io"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/pires/go-proxyproto"
)

const (
	// readyPath is where a load balancer checks whether it should send clients to this node, for any host name.
	readyPath = "/.well-known/mainstay/ready"
	// maxCheckInterval is how long after its last check a load balancer still counts as present.
	maxCheckInterval = 2 * time.Minute
)

// serveReady responds to a load balancer's health check.
func (r *Router) serveReady(t *routingTable, w http.ResponseWriter, in *http.Request) {
	if _, isTrusted := t.clientAddress(in); isTrusted { // strangers must not be able to delay a shutdown
		r.checkedAt.Store(time.Now().Unix())
	}
	w.Header().Set("Content-Type", "text/plain")
	w.Header().Set("Cache-Control", "no-store")
	text := "ready\n"
	switch {
	case t.settings.NodeDraining:
		w.WriteHeader(http.StatusServiceUnavailable)
		text = "the node is draining or shutting down\n"
	case r.hasLostBackend(t):
		w.WriteHeader(http.StatusServiceUnavailable)
		text = "the node has lost the servers, and a backend does not respond\n"
	}
	_, _ = io.WriteString(w, text) // fails only if the client has disconnected
}

func (r *Router) hasLoadBalancer() bool {
	return time.Since(time.Unix(r.checkedAt.Load(), 0)) < maxCheckInterval
}

// proxyListener lets trusted proxies begin a connection with a header of the PROXY protocol, version 1 or 2. The
// connection then has the client's address. From anybody else, such a header is a malformed request.
type proxyListener struct {
	*net.TCPListener
	router *Router
}

// Accept implements net.Listener. The header is read later, in the connection's own goroutine.
func (l proxyListener) Accept() (net.Conn, error) {
	conn, err := l.AcceptTCP()
	if err != nil {
		return nil, err
	}
	var peer netip.Addr
	if address, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
		peer = canonical(address.AddrPort().Addr())
	}
	if !prefixesContain(l.router.table.Load().settings.TrustedProxies, peer) {
		return conn, nil
	}
	withHeader := proxyproto.NewConn(conn,
		proxyproto.WithPolicy(proxyproto.USE), // the header is optional
		proxyproto.SetReadHeaderTimeout(l.router.listeners.clientHeaderTimeout))
	return proxiedConn{Conn: withHeader, socket: conn}, nil
}

// proxiedConn is a connection from a trusted proxy.
type proxiedConn struct {
	*proxyproto.Conn
	socket *net.TCPConn
}

// CloseWrite lets net/http end a response before it closes the connection, and pass on the end of an upgraded stream.
func (c proxiedConn) CloseWrite() error { return c.socket.CloseWrite() }
