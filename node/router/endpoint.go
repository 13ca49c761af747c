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
	// connectIn bounds how long an endpoint may take to accept a connection: long enough for a second packet if the
	// first is lost, which the kernel sends after a second.
	connectIn = 2 * time.Second
	// shunFor is how long other endpoints are tried first after one did not accept a connection. By then the agent
	// knows better whether it is alive.
	shunFor = 2 * time.Second
	// idleFor is how long connections to endpoints are kept without a request. Many servers close theirs after 2 to 5
	// s, and a request that crosses with that fails. A new connection once a second costs nothing.
	idleFor = time.Second
	// maxIdle bounds the idle connections to one endpoint.
	maxIdle = 1024
	// maxAnswerHeader is generous: browsers and proxies in front take less.
	maxAnswerHeader = 1 << 20
	// lastSent is how long requests that were given to an endpoint just before it went may take to reach it.
	lastSent = 100 * time.Millisecond
)

// endpoint is one address of a Service's port.
type endpoint struct {
	address netip.AddrPort
	host    string       // address as text
	busy    atomic.Int64 // requests that it works on
	gone    atomic.Bool  // it gets no new requests
	shunned atomic.Int64 // until then, in Unix nanoseconds, others are tried first
	ways    [ways]atomic.Pointer[http.Transport]
	conns   connections
}

func newEndpoint(address netip.AddrPort) *endpoint {
	return &endpoint{address: address, host: address.String()}
}

// way is how an endpoint is spoken to. Each has connections of its own.
type way int

const (
	plain  way = iota // HTTP/1.1
	h2c               // HTTP/2 without TLS
	secure            // TLS, with HTTP/2 if the endpoint can
	strict            // TLS with HTTP/1.1, which WebSockets need
	ways
)

func (w way) scheme() string {
	if w == secure || w == strict {
		return "https"
	}
	return "http"
}

// via returns the endpoint's connections of one kind.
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

// take makes the endpoint work on one more request, until release. It returns false if the endpoint is gone.
func (e *endpoint) take() bool {
	e.busy.Add(1)
	if e.gone.Load() { // after the count: retire reads both the other way round
		e.release()
		return false
	}
	return true
}

func (e *endpoint) release() { e.busy.Add(-1) }

// shun makes others be tried first for a while.
func (e *endpoint) shun() { e.shunned.Store(time.Now().Add(shunFor).UnixNano()) }

func (e *endpoint) isShunned() bool {
	until := e.shunned.Load()
	return until != 0 && time.Now().UnixNano() < until
}

// retire returns once the endpoints get no more requests, so that they may be stopped. They finish those that they are
// working on. Idle connections are closed, since a request on one could cross with the endpoint's end.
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

// pick returns the endpoint for a request, or nil if there is none left: of two random ones, that with less to do.
// Those that were tried already are left out, and those that are shunned come last.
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
