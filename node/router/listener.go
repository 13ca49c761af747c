package router

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/hostport"
)

const (
	// challengePort is the port on which CAs check ACME challenges.
	challengePort = 80
	// maxHeaderBytes bounds the headers of a request. nginx allows 32 KiB.
	maxHeaderBytes = 64 << 10
	// clientHeaderTimeout bounds how long a client may take for a handshake, and for the headers of a request.
	clientHeaderTimeout = 30 * time.Second
	// clientBodyTimeout bounds how long a client may pause within the body of a request, as in nginx.
	clientBodyTimeout = time.Minute
	// keepAliveTimeout is how long a client's connection may be idle. Upstream load balancers keep idle connections for
	// a minute, and the load balancer must be the side that closes the connection.
	keepAliveTimeout = 3 * time.Minute
	// sendTimeout is how long a client may go without reading data that was sent to it.
	sendTimeout = time.Minute
	// maxStreams bounds the concurrent requests on one HTTP/2 connection.
	maxStreams = 250
	// listenRetryInterval is the delay between attempts to listen on a port that another process uses.
	listenRetryInterval = 2 * time.Second
	// shutdownTimeout bounds how long open requests may take when the router is stopped.
	shutdownTimeout = 10 * time.Second
)

// listenerSet manages the router's listening ports. Safe for concurrent use.
type listenerSet struct {
	router              *Router
	challengePort       int32         // the port for ACME challenges
	clientHeaderTimeout time.Duration // see the constants
	clientBodyTimeout   time.Duration
	sendTimeout         time.Duration
	portGracePeriod     time.Duration

	httpConns     atomic.Int64 // connections, without those that have switched protocols
	upgradedConns atomic.Int64 // connections that have switched protocols
	running       sync.WaitGroup

	mu           sync.Mutex
	wanted       map[int32]bool          // true for ports with TLS; guarded by mu
	listening    map[int32]*portListener // guarded by mu
	listenErrors map[int32]error         // why a wanted port is not open; guarded by mu
	foreign      map[int32]time.Time     // when another process was last seen using a port; guarded by mu
	inherited    map[int32]net.Listener  // sockets from the previous router, not in use yet; guarded by mu
	closed       bool                    // no more ports may be opened; guarded by mu
}

// portListener is a listening port with its HTTP server.
type portListener struct {
	listener *net.TCPListener
	server   *http.Server
	useTLS   bool
}

func newListenerSet(r *Router) *listenerSet {
	return &listenerSet{
		router:              r,
		challengePort:       challengePort,
		clientHeaderTimeout: clientHeaderTimeout,
		clientBodyTimeout:   clientBodyTimeout,
		sendTimeout:         sendTimeout,
		portGracePeriod:     hostport.GracePeriod,
		listening:           map[int32]*portListener{},
		listenErrors:        map[int32]error{},
		foreign:             map[int32]time.Time{},
		inherited:           map[int32]net.Listener{},
	}
}

// setPorts opens the wanted ports and closes all other ports. It skips ports that another process uses.
func (s *listenerSet) setPorts(wanted map[int32]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wanted = wanted
	s.reconcile()
}

// reconcile opens and closes ports to match s.wanted. The caller holds mu.
func (s *listenerSet) reconcile() {
	if s.closed {
		return
	}
	for port, pl := range s.listening {
		if useTLS, wanted := s.wanted[port]; !wanted || useTLS != pl.useTLS {
			delete(s.listening, port)
			s.shutDown(pl)
		}
	}
	clear(s.listenErrors)
	maps.DeleteFunc(s.foreign, func(port int32, _ time.Time) bool {
		_, wanted := s.wanted[port]
		return !wanted
	})
	for port, useTLS := range s.wanted {
		if s.listening[port] != nil {
			continue
		}
		if err := s.serve(port, useTLS); err != nil {
			s.listenErrors[port] = err
		}
	}
	for port, listener := range s.inherited {
		listener.Close() // the port is no longer configured
		delete(s.inherited, port)
	}
}

// serve opens a port. The caller holds mu.
func (s *listenerSet) serve(port int32, useTLS bool) error {
	listener, err := s.listen(port)
	if err != nil {
		return err
	}
	pl := &portListener{listener: listener.(*net.TCPListener), server: s.newServer(port, useTLS), useTLS: useTLS}
	s.listening[port] = pl
	accepter := proxyListener{TCPListener: pl.listener, router: s.router}
	s.running.Go(func() {
		if useTLS {
			_ = pl.server.ServeTLS(accepter, "", "") // it returns when the port is closed
		} else {
			_ = pl.server.Serve(accepter)
		}
	})
	return nil
}

// listen returns a listener for a port. It prefers a listener inherited from the previous router, so that clients do
// not notice the handover. The caller holds mu.
func (s *listenerSet) listen(port int32) (net.Listener, error) {
	if listener := s.inherited[port]; listener != nil {
		delete(s.inherited, port)
		return listener, nil
	}
	host := ""
	if s.router.Address.IsValid() {
		host = s.router.Address.String()
	}
	config := net.ListenConfig{Control: setSendTimeout}
	listener, err := config.Listen(context.Background(), "tcp", net.JoinHostPort(host, strconv.Itoa(int(port))))
	if errors.Is(err, syscall.EADDRINUSE) {
		s.foreign[port] = time.Now()
	}
	if err != nil {
		return nil, err
	}
	if time.Since(s.foreign[port]) < s.portGracePeriod {
		listener.Close()
		return nil, errPortRecentlyUsed
	}
	delete(s.foreign, port)
	return listener, nil
}

// errPortRecentlyUsed means that a port is free, but has not been free for portGracePeriod yet.
var errPortRecentlyUsed = errors.New("another process on this node used it recently and may be restarting")

// setSendTimeout makes the kernel close connections whose client reads nothing for sendTimeout. Accepted connections
// inherit the option.
func setSendTimeout(_, _ string, c syscall.RawConn) error { return setUserTimeout(c, sendTimeout) }

func (s *listenerSet) newServer(port int32, useTLS bool) *http.Server {
	handle := func(w http.ResponseWriter, in *http.Request) { s.router.handle(port, w, in) }
	server := &http.Server{
		Handler:           http.HandlerFunc(handle),
		ReadHeaderTimeout: s.clientHeaderTimeout,
		IdleTimeout:       keepAliveTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ConnState:         s.trackConnState,
		ErrorLog:          log.New(io.Discard, "", 0), // it only reports misbehaving clients
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: maxStreams,
			SendPingTimeout:      sendTimeout,
			WriteByteTimeout:     sendTimeout,
		},
		Protocols: new(http.Protocols),
	}
	server.Protocols.SetHTTP1(true)
	if !useTLS {
		server.Protocols.SetUnencryptedHTTP2(true)
		return server
	}
	server.Protocols.SetHTTP2(true)
	server.TLSConfig = &tls.Config{GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		return s.router.getCertificate(port, hello)
	}}
	return server
}

func (s *listenerSet) trackConnState(_ net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		s.httpConns.Add(1)
	case http.StateClosed, http.StateHijacked:
		s.httpConns.Add(-1)
	}
}

func (s *listenerSet) connections() int64 { return s.httpConns.Load() + s.upgradedConns.Load() }

// shutDown closes a port and gives its open requests up to shutdownTimeout to complete.
func (s *listenerSet) shutDown(pl *portListener) {
	_ = pl.listener.Close() // immediately, since the port may be reopened with or without TLS
	s.running.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
		defer cancel()
		if pl.server.Shutdown(ctx) != nil {
			_ = pl.server.Close()
		}
	})
}

// stopAccepting closes the sockets, which another router has taken over. Existing connections stay open.
func (s *listenerSet) stopAccepting() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, pl := range s.listening {
		_ = pl.listener.Close()
	}
}

// run periodically retries ports that could not be opened. When ctx ends, it closes all ports.
func (s *listenerSet) run(ctx context.Context) error {
	for backoff.Sleep(ctx, listenRetryInterval) {
		s.mu.Lock()
		if len(s.listenErrors) > 0 {
			s.reconcile()
		}
		s.mu.Unlock()
	}
	s.mu.Lock()
	s.closed = true
	for _, pl := range s.listening {
		s.shutDown(pl)
	}
	s.mu.Unlock()
	s.running.Wait()
	return nil
}

// closedPorts reports which ports are not served, and why.
func (s *listenerSet) closedPorts() map[int32]string {
	all := map[int32]string{}
	s.mu.Lock()
	defer s.mu.Unlock()
	for port, err := range s.listenErrors {
		reason := err.Error()
		if errors.Is(err, syscall.EADDRINUSE) {
			reason = "another process on this node is using it"
		}
		all[port] = reason
	}
	return all
}
