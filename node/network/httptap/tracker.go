package httptap

import (
	"hash/maphash"
	"net/http"
	"net/netip"
	"net/url"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/responselog"
)

const (
	// maxPending bounds the requests of one Pod that wait for a response. Further ones are ignored.
	maxPending = 256
	// pendingTimeout is how long a request is followed.
	pendingTimeout = 2 * time.Minute
	// splitStatusLine is what some servers send before they know the status.
	splitStatusLine = len("HTTP/1.1 ")
)

// pod is an endpoint of at least one Service.
type pod struct {
	uid      types.UID
	log      *responselog.Log
	services map[*service]bool
	pending  map[connection]*exchange // nil until it is needed
}

// connection identifies a TCP connection of a Pod.
type connection struct {
	port   uint16
	client netip.AddrPort
}

// exchange is a request that waits for its response.
type exchange struct {
	responselog.Attempt
	position uint32 // where the response begins or goes on; see segment
	begun    string // the start of a status line that was sent without its status
}

// tracker matches the responses of Pods to their requests.
type tracker struct {
	seed maphash.Seed
	pods map[netip.Addr]*pod
	cidr netip.Prefix // of all Pods
}

// observe processes a segment, and reports whether it has ended a request.
func (t *tracker) observe(s segment, now time.Time) (hasEnded bool) {
	p := t.pods[s.pod.Addr()]
	if p == nil {
		return false
	}
	c := connection{port: s.pod.Port(), client: s.client}
	x := p.pending[c]
	if s.isToPod && !s.isClosing {
		t.begin(p, c, s, now)
		return false
	}
	if x == nil {
		return false
	}
	outcome, isOver := x.outcomeAfter(s, now)
	if isOver {
		p.end(c, outcome, now)
	}
	return isOver
}

// begin starts to follow a request, if the segment has one.
func (t *tracker) begin(p *pod, c connection, s segment, now time.Time) {
	if x := p.pending[c]; x != nil {
		if x.position == s.position { // sent again, or seen on a second interface
			return
		}
		p.end(c, responselog.Unknown, now)
	}
	if len(p.pending) >= maxPending {
		return
	}
	h, _ := parseHead(s.payload)
	method, target, ok := h.requestLine()
	if !ok || h.isFromAgent() {
		return
	}
	host := (&url.URL{Host: h.header("Host")}).Hostname()
	if host == s.pod.Addr().String() { // its successor will have another address
		host = ""
	}
	if p.pending == nil {
		p.pending = map[connection]*exchange{}
	}
	p.pending[c] = &exchange{position: s.position, Attempt: p.log.Begin(responselog.Request{
		Key:     maphash.Comparable(t.seed, [...]string{method, host, target}),
		IsPage:  method == http.MethodGet || method == http.MethodHead,
		IsAsset: responselog.IsAsset(target),
		MayHang: !h.mayHaveBody(),
	}, now)}
}

// outcomeAfter returns the outcome of a request after a response from the Pod, or after either side has closed.
func (x *exchange) outcomeAfter(s segment, now time.Time) (_ responselog.Outcome, isOver bool) {
	switch {
	case s.position != x.position: // it is part of another response, or the response was missed
		return responselog.Unknown, s.isClosing || int32(s.position-x.position) > 0
	case !s.isToPod && len(s.payload) > 0:
		return x.readResponse(s.payload)
	case !x.MayHang: // its body may have broken off
		return responselog.Unknown, true
	case s.isToPod:
		return x.Abandoned(now), true
	}
	return responselog.ConnectionLost, true
}

// readResponse returns false if the final status is yet to come.
func (x *exchange) readResponse(payload []byte) (_ responselog.Outcome, isOver bool) {
	x.position += uint32(len(payload))
	if x.begun == "" && len(payload) == splitStatusLine {
		x.begun = string(payload)
		return responselog.Unknown, false
	}
	if x.begun != "" {
		payload = append([]byte(x.begun), payload...)
		x.begun = ""
	}
	for len(payload) > 0 {
		var h head
		h, payload = parseHead(payload)
		status := h.status()
		isInterim := status < http.StatusOK && status != http.StatusSwitchingProtocols
		switch {
		case status == 0, isInterim && !h.isComplete:
			return responselog.Unknown, true
		case !isInterim:
			mayHaveRetryAfter := !h.isComplete || h.header("Retry-After") != ""
			return responselog.Responded(status, mayHaveRetryAfter), true
		}
	}
	return responselog.Unknown, false
}

// end records the outcome of a pending request.
func (p *pod) end(c connection, outcome responselog.Outcome, now time.Time) {
	x := p.pending[c]
	x.End(outcome, now)
	delete(p.pending, c)
	if outcome.IsServed() && x.IsPage {
		for service := range p.services {
			service.countServed(c.port)
		}
	}
}

// forgetPending stops following all requests, because their responses may be missed.
func (p *pod) forgetPending(now time.Time) {
	for c := range p.pending {
		p.end(c, responselog.Unknown, now)
	}
}

// expirePending ends the requests that have been followed for pendingTimeout.
func (p *pod) expirePending(now time.Time) {
	for c, x := range p.pending {
		switch {
		case now.Sub(x.Start) < pendingTimeout:
		case x.MayHang:
			p.end(c, responselog.TimedOut, now)
		default:
			p.end(c, responselog.Unknown, now)
		}
	}
}
