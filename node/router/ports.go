package router

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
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
)

const (
	// challengePort is the port on which CAs check ACME challenges.
	challengePort = 80
	// maxHeader bounds the headers of a request. nginx allows 32 KiB.
	maxHeader = 64 << 10
	// headerTime bounds how long a client may take for a handshake, and for the headers of a request.
	headerTime = 30 * time.Second
	// pauseTime bounds how long a client may pause within the body of a request, as in nginx.
	pauseTime = time.Minute
	// idleTimeout is how long a client's connection may be idle. Upstream load balancers keep idle connections for a
	// minute, and they must be the side that closes them.
	idleTimeout = 3 * time.Minute
	// unreadTime is how long a client may go without reading data that was sent to it.
	unreadTime = time.Minute
	// maxStreams bounds the concurrent requests on one HTTP/2 connection.
	maxStreams = 250
	// tryAgain is the pause between attempts to listen on a port that something else uses.
	tryAgain = 2 * time.Second
	// returnTime is how long such a port must stay free before the router takes it. The other program may just be
	// restarting or upgrading, and could not start if the port were taken.
	returnTime = time.Minute
	// lastAnswers bounds how long open requests may take when the router is stopped.
	lastAnswers = 10 * time.Second
)

// ports manages the router's listening ports. Safe for concurrent use.
type ports struct {
	router        *Router
	challengePort int32         // the port for ACME challenges
	headerTime    time.Duration // see the constants
	pauseTime     time.Duration
	unreadTime    time.Duration
	returnTime    time.Duration

	open  atomic.Int64 // connections, without those that have switched protocols
	other atomic.Int64 // connections that have switched protocols
	all   sync.WaitGroup

	mu        sync.Mutex
	wanted    map[int32]bool         // true for ports with TLS; guarded by mu
	listening map[int32]*openPort    // guarded by mu
	refused   map[int32]error        // why a wanted port is not open; guarded by mu
	foreign   map[int32]time.Time    // when something else was last seen to use a port; guarded by mu
	inherited map[int32]net.Listener // from another router, not in use yet; guarded by mu
	closed    bool                   // guarded by mu; no port is opened any more
}

// openPort is a listening port with its HTTP server.
type openPort struct {
	listener *net.TCPListener
	server   *http.Server
	secure   bool
}

func newPorts(r *Router) *ports {
	return &ports{
		router:        r,
		challengePort: challengePort,
		headerTime:    headerTime,
		pauseTime:     pauseTime,
		unreadTime:    unreadTime,
		returnTime:    returnTime,
		listening:     map[int32]*openPort{},
		refused:       map[int32]error{},
		foreign:       map[int32]time.Time{},
		inherited:     map[int32]net.Listener{},
	}
}

// want opens exactly the wanted ports, unless another program uses them, and closes all others.
func (p *ports) want(wanted map[int32]bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.wanted = wanted
	p.settle()
}

// settle opens and closes ports to match p.wanted. The caller holds mu.
func (p *ports) settle() {
	if p.closed {
		return
	}
	for port, d := range p.listening {
		if secure, still := p.wanted[port]; !still || secure != d.secure {
			delete(p.listening, port)
			p.finish(d)
		}
	}
	clear(p.refused)
	maps.DeleteFunc(p.foreign, func(port int32, _ time.Time) bool {
		_, still := p.wanted[port]
		return !still
	})
	for port, secure := range p.wanted {
		if p.listening[port] != nil {
			continue
		}
		if err := p.serve(port, secure); err != nil {
			p.refused[port] = err
		}
	}
	for port, listener := range p.inherited {
		listener.Close() // nobody wants it any more
		delete(p.inherited, port)
	}
}

// serve opens a port. The caller holds mu.
func (p *ports) serve(port int32, secure bool) error {
	listener, err := p.listen(port)
	if err != nil {
		return err
	}
	d := &openPort{listener: listener.(*net.TCPListener), server: p.newServer(port, secure), secure: secure}
	p.listening[port] = d
	p.all.Go(func() {
		if secure {
			_ = d.server.ServeTLS(listener, "", "") // it returns when the port is closed
		} else {
			_ = d.server.Serve(listener)
		}
	})
	return nil
}

// listen returns a listener for a port. It prefers one inherited from the previous router, so that clients do not
// notice the handover. The caller holds mu.
func (p *ports) listen(port int32) (net.Listener, error) {
	if listener := p.inherited[port]; listener != nil {
		delete(p.inherited, port)
		return listener, nil
	}
	host := ""
	if p.router.Address.IsValid() {
		host = p.router.Address.String()
	}
	config := net.ListenConfig{Control: limitUnread}
	listener, err := config.Listen(context.Background(), "tcp", net.JoinHostPort(host, strconv.Itoa(int(port))))
	if errors.Is(err, syscall.EADDRINUSE) {
		p.foreign[port] = time.Now()
	}
	if err != nil {
		return nil, err
	}
	if time.Since(p.foreign[port]) < p.returnTime {
		listener.Close()
		return nil, errMayReturn
	}
	delete(p.foreign, port)
	return listener, nil
}

// errMayReturn means that a port is free, but not for long enough.
var errMayReturn = errors.New("another program on this node used it until just now, and may come back")

// limitUnread makes the kernel end connections whose client reads nothing for unreadTime. Accepted connections inherit
// the option.
func limitUnread(_, _ string, c syscall.RawConn) error { return setUserTimeout(c, unreadTime) }

func (p *ports) newServer(port int32, secure bool) *http.Server {
	handle := func(w http.ResponseWriter, in *http.Request) { p.router.handle(port, w, in) }
	s := &http.Server{
		Handler:           http.HandlerFunc(handle),
		ReadHeaderTimeout: p.headerTime,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeader,
		ConnState:         p.count,
		ErrorLog:          log.New(io.Discard, "", 0), // it only reports misbehaving clients
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: maxStreams,
			SendPingTimeout:      unreadTime,
			WriteByteTimeout:     unreadTime,
		},
		Protocols: new(http.Protocols),
	}
	s.Protocols.SetHTTP1(true)
	if !secure {
		s.Protocols.SetUnencryptedHTTP2(true)
		return s
	}
	s.Protocols.SetHTTP2(true)
	s.TLSConfig = &tls.Config{GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		return p.router.getCertificate(port, hello)
	}}
	return s
}

func (p *ports) count(_ net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		p.open.Add(1)
	case http.StateClosed, http.StateHijacked:
		p.open.Add(-1)
	}
}

func (p *ports) connections() int64 { return p.open.Load() + p.other.Load() }

// finish closes a port and gives its open requests up to lastAnswers to complete.
func (p *ports) finish(d *openPort) {
	_ = d.listener.Close() // at once, since the port may be reopened with or without TLS
	p.all.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), lastAnswers)
		defer cancel()
		if d.server.Shutdown(ctx) != nil {
			_ = d.server.Close()
		}
	})
}

// leave closes the sockets, which another router has taken over. Connections live on.
func (p *ports) leave() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, d := range p.listening {
		_ = d.listener.Close()
	}
}

// run periodically retries ports that could not be opened. When ctx ends, it closes all ports.
func (p *ports) run(ctx context.Context) error {
	again := time.NewTicker(tryAgain)
	defer again.Stop()
	for {
		select {
		case <-again.C:
			p.mu.Lock()
			if len(p.refused) > 0 {
				p.settle()
			}
			p.mu.Unlock()
			continue
		case <-ctx.Done():
		}
		break
	}
	p.mu.Lock()
	p.closed = true
	for _, d := range p.listening {
		p.finish(d)
	}
	p.mu.Unlock()
	p.all.Wait()
	return nil
}

// problems says which ports are not served, and why.
func (p *ports) problems() (all []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for port, err := range p.refused {
		what := err.Error()
		if errors.Is(err, syscall.EADDRINUSE) {
			what = "another program on this node uses it"
		}
		all = append(all, fmt.Sprintf("port %d is not served: %s", port, what))
	}
	return all
}
