package router

import (
	"crypto/tls"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// connectTimeout bounds how long an endpoint may take to accept a connection. It allows for one lost SYN, which the
	// kernel retransmits after a second.
	connectTimeout = 2 * time.Second
	// shunFor is how long other endpoints are tried first after one did not accept a connection. By then the agent
	// knows whether the endpoint is alive.
	shunFor = 2 * time.Second
	// idleFor is how long idle connections to endpoints are kept. Many servers close theirs after 2 to 5 s, and a
	// request that races with the close fails. One new connection a second costs next to nothing.
	idleFor = time.Second
	// maxIdle bounds the idle connections to one endpoint.
	maxIdle = 1024
	// maxAnswerHeader bounds the headers of an answer. Browsers and upstream proxies have lower limits.
	maxAnswerHeader = 1 << 20
	// lastSent is how long a request may take to reach an endpoint that was removed just after being chosen.
	lastSent = 100 * time.Millisecond
)

// endpoint is one address of a Service's port.
type endpoint struct {
	address netip.AddrPort
	host    string       // address as text
	busy    atomic.Int64 // requests in flight
	gone    atomic.Bool  // it gets no new requests
	shunned atomic.Int64 // until then, in Unix nanoseconds, others are tried first
	ways    [ways]atomic.Pointer[http.Transport]
	conns   connections
}

func newEndpoint(address netip.AddrPort) *endpoint {
	return &endpoint{address: address, host: address.String()}
}

// way is the protocol used to talk to an endpoint. Each way has its own connection pool.
type way int

const (
	plain  way = iota // HTTP/1.1
	h2c               // HTTP/2 without TLS
	secure            // TLS, with HTTP/2 if the endpoint supports it
	strict            // TLS with HTTP/1.1, which WebSockets need
	ways
)

func (w way) scheme() string {
	if w == secure || w == strict {
		return "https"
	}
	return "http"
}

// via returns the endpoint's transport for w, and creates it on first use.
func (e *endpoint) via(w way) *http.Transport {
	if t := e.ways[w].Load(); t != nil {
		return t
	}
	e.ways[w].CompareAndSwap(nil, e.newTransport(w))
	return e.ways[w].Load()
}

func (e *endpoint) newTransport(w way) *http.Transport {
	t := &http.Transport{
		DialContext:            e.conns.dial,
		DisableCompression:     true, // answers pass as they are
		MaxIdleConnsPerHost:    maxIdle,
		IdleConnTimeout:        idleFor,
		ExpectContinueTimeout:  time.Second,
		TLSHandshakeTimeout:    5 * time.Second,
		MaxResponseHeaderBytes: maxAnswerHeader,
		Protocols:              new(http.Protocols),
	}
	switch w {
	case h2c:
		t.Protocols.SetUnencryptedHTTP2(true)
	case secure:
		t.Protocols.SetHTTP2(true)
		fallthrough
	default:
		t.Protocols.SetHTTP1(true)
	}
	if w == secure || w == strict {
		t.TLSClientConfig = &tls.Config{InsecureSkipVerify: true} // see ingress.HTTPS
	}
	return t
}

// take counts one more request in flight, until release. It returns false if the endpoint is gone.
func (e *endpoint) take() bool {
	e.busy.Add(1)
	if e.gone.Load() { // check after counting: retire sets gone first, then reads busy
		e.release()
		return false
	}
	return true
}

func (e *endpoint) release() { e.busy.Add(-1) }

// shun makes pick prefer other endpoints for a while.
func (e *endpoint) shun() { e.shunned.Store(time.Now().Add(shunFor).UnixNano()) }

func (e *endpoint) isShunned() bool {
	until := e.shunned.Load()
	return until != 0 && time.Now().UnixNano() < until
}

// retire returns once the endpoints get no more requests, so that they may be stopped. They still finish the requests
// in flight. Idle connections are closed, since a request on one could race with the endpoint's shutdown.
func retire(endpoints []*endpoint, within time.Duration) {
	for _, e := range endpoints {
		e.gone.Store(true)
	}
	limit := time.Now().Add(within)
	for _, e := range endpoints {
		for e.busy.Load() > 0 && time.Now().Before(limit) {
			time.Sleep(time.Millisecond)
		}
		for i := range e.ways {
			if t := e.ways[i].Load(); t != nil {
				t.CloseIdleConnections()
			}
		}
		e.conns.endIfDead() // it may be gone because its node has died
	}
}

// pick returns the less busy of two random endpoints, or nil if none is left. It skips endpoints that were already
// tried, and uses shunned ones only as a last resort.
func pick(all, tried []*endpoint) *endpoint {
	if len(all) == 0 {
		return nil
	}
	first := all[rand.IntN(len(all))]
	second := all[rand.IntN(len(all))]
	if second.busy.Load() < first.busy.Load() {
		first = second
	}
	if len(tried) == 0 && !first.isShunned() {
		return first
	}
	var last *endpoint
	from := rand.IntN(len(all))
	for i := range all {
		e := all[(from+i)%len(all)]
		switch {
		case slices.Contains(tried, e):
		case !e.isShunned():
			return e
		default:
			last = e
		}
	}
	return last
}
