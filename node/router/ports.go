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
	// challengePort is where certificate authorities ask.
	challengePort = 80
	// maxHeader bounds the headers of a request. nginx takes 32 KiB.
	maxHeader = 64 << 10
	// headerTime bounds how long a client may take for a handshake, and for the headers of a request.
	headerTime = 30 * time.Second
	// pauseTime bounds how long a client may pause within the body of a request, as in nginx.
	pauseTime = time.Minute
	// keptFor is how long a connection may be idle. Load balancers in front keep theirs for a minute, and must be the
	// ones that close them.
	keptFor = 3 * time.Minute
	// unreadTime is how long a client may take nothing of what it was sent.
	unreadTime = time.Minute
	// maxStreams bounds the requests that a client of HTTP/2 has under way on a connection.
	maxStreams = 250
	// tryAgain is the pause between attempts to listen on a port that something else uses.
	tryAgain = 2 * time.Second
	// returnTime is how long such a port must have been free. Whatever used it may only be restarted or upgraded, and
	// could not start again if the port were taken.
	returnTime = time.Minute
	// lastAnswers bounds how long open requests may take when the router is stopped.
	lastAnswers = 10 * time.Second
)

// ports are where requests arrive. Safe for concurrent use.
type ports struct {
	router        *Router
	challengePort int32         // where certificate authorities ask
	headerTime    time.Duration // see the constants
	pauseTime     time.Duration
	unreadTime    time.Duration
	returnTime    time.Duration

	open  atomic.Int64 // connections, without those that have switched protocols
	other atomic.Int64 // connections that have switched protocols
	all   sync.WaitGroup

	mu        sync.Mutex
	wanted    map[int32]bool         // and whether with TLS; guarded by mu
	doors     map[int32]*door        // guarded by mu
	refused   map[int32]error        // why a wanted port is not open; guarded by mu
	foreign   map[int32]time.Time    // when something else was last seen to use a port; guarded by mu
	inherited map[int32]net.Listener // from another router, not in use yet; guarded by mu
	closed    bool                   // guarded by mu; no port is opened any more
}

// door is an open port.
type door struct {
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
		doors:         map[int32]*door{},
		refused:       map[int32]error{},
		foreign:       map[int32]time.Time{},
		inherited:     map[int32]net.Listener{},
	}
}

// want opens and closes ports until exactly these are open, as far as nothing else uses them.
func (p *ports) want(wanted map[int32]bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.wanted = wanted
	p.settle()
}

// settle does what want promises. The caller holds mu.
func (p *ports) settle() {
	if p.closed {
		return
	}
	for port, d := range p.doors {
		if secure, still := p.wanted[port]; !still || secure != d.secure {
			delete(p.doors, port)
			p.finish(d)
		}
	}
	clear(p.refused)
	maps.DeleteFunc(p.foreign, func(port int32, _ time.Time) bool {
		_, still := p.wanted[port]
		return !still
	})
	for port, secure := range p.wanted {
		if p.doors[port] != nil {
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
	d := &door{listener: listener.(*net.TCPListener), server: p.newServer(port, secure), secure: secure}
	p.doors[port] = d
	p.all.Go(func() {
		if secure {
			_ = d.server.ServeTLS(listener, "", "") // it returns when the port is closed
		} else {
			_ = d.server.Serve(listener)
		}
	})
	return nil
}

// listen returns the socket of a port: that of another router if it has left one, so that no client notices. The caller
// holds mu.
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

// limitUnread makes the kernel end connections whose client takes nothing for unreadTime. Accepted connections inherit
// it.
func limitUnread(_, _ string, c syscall.RawConn) error { return setUserTimeout(c, unreadTime) }

func (p *ports) newServer(port int32, secure bool) *http.Server {
	handle := func(w http.ResponseWriter, in *http.Request) { p.router.handle(port, w, in) }
	s := &http.Server{
		Handler:           http.HandlerFunc(handle),
		ReadHeaderTimeout: p.headerTime,
		IdleTimeout:       keptFor,
		MaxHeaderBytes:    maxHeader,
		ConnState:         p.count,
		ErrorLog:          log.New(io.Discard, "", 0), // it is about clients that send nonsense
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
		return p.router.identify(port, hello)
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

// finish closes a port after the requests that have arrived there, or after lastAnswers.
func (p *ports) finish(d *door) {
	_ = d.listener.Close() // at once, since the port may be opened in another way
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
	for _, d := range p.doors {
		_ = d.listener.Close()
	}
}

// run opens ports as soon as what uses them has left, until ctx ends. Then it closes all.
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
	for _, d := range p.doors {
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
