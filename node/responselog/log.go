// Package responselog records how Pods respond to each URL, and compares new Pods with those that served their Service
// before. The router and node/network/httptap fill the logs, and a Watcher passes their reports to the agent.
package responselog

import (
	"net/http"
	"net/netip"
	"sync"
	"time"
)

const (
	// maxLoggedURLs bounds a Log. The URLs that are requested most often stay.
	maxLoggedURLs = 256
	// evictionSample is how many URLs compete when one must go.
	evictionSample = 4
	// minAbandoned is how long a client must have waited before its disconnection counts as a failure.
	minAbandoned = 2 * time.Second
)

// Log records how one endpoint has responded to each URL. It keeps only hashes, because URLs may hold secrets.
// Safe for concurrent use.
type Log struct {
	address netip.Addr

	mu        sync.Mutex
	urls      map[uint64]*urlRecord // guarded by mu
	hasServed bool                  // any request; guarded by mu
}

// NewLog returns an empty Log for the Pod with an address.
func NewLog(address netip.Addr) *Log { return &Log{address: address} }

// urlRecord holds the outcomes of one method and URL.
type urlRecord struct {
	isRead         bool // the method is GET or HEAD, so the outcome depends on no body
	served, failed int
	slowest        time.Duration // the longest wait for a header that was no failure
	lastAt         time.Time     // of the last outcome

	waiting      int       // requests without a body that have no response yet
	waitingSince time.Time // since when none of them has got one

	run          *failureRun // nil unless most requests are failing
	intermittent *failureRun // nil unless a third of them are; see currentRun
}

// Request describes a request to an endpoint.
type Request struct {
	Key     uint64 // a hash of the method and the URL
	IsRead  bool   // the method is GET or HEAD
	MayHang bool   // it has no body, so the client cannot be the slow one
	Client  netip.Addr
}

// Attempt is a request that has been sent.
type Attempt struct {
	Request
	Start  time.Time
	log    *Log
	record *urlRecord
}

// Begin records that a request is sent. The caller must call End.
func (l *Log) Begin(request Request, now time.Time) Attempt {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.urls[request.Key]
	if r == nil {
		r = &urlRecord{isRead: request.IsRead, lastAt: now}
		l.add(request.Key, r)
	}
	if request.MayHang {
		if r.waiting == 0 {
			r.waitingSince = now
		}
		r.waiting++
	}
	return Attempt{Request: request, Start: now, log: l, record: r}
}

// add adds a URL, in place of one that has not been requested for long. The caller holds mu.
func (l *Log) add(key uint64, r *urlRecord) {
	if l.urls == nil {
		l.urls = map[uint64]*urlRecord{}
	}
	if len(l.urls) >= maxLoggedURLs {
		oldest, compared := uint64(0), 0
		for other, candidate := range l.urls {
			if compared == 0 || candidate.lastAt.Before(l.urls[oldest].lastAt) {
				oldest = other
			}
			compared++
			if compared == evictionSample {
				break
			}
		}
		delete(l.urls, oldest)
	}
	l.urls[key] = r
}

// Outcome is what a request says about an endpoint.
type Outcome struct {
	kind   outcomeKind
	status int // of a failure; 0 if there was no response
}

type outcomeKind int

const (
	unknown  outcomeKind = iota
	declined             // a 4xx status, or a maintenance page
	served
	failed
)

// The outcomes of requests that get no response.
var (
	Unknown        = Outcome{} // it never got there, or the client is at fault
	TimedOut       = Outcome{kind: failed}
	ConnectionLost = Outcome{kind: failed, status: http.StatusBadGateway}
)

// Responded returns the outcome of a request that got a response.
func Responded(status int, hasRetryAfter bool) Outcome {
	isMaintenancePage := status == http.StatusServiceUnavailable && hasRetryAfter
	switch {
	case status < http.StatusBadRequest:
		return Outcome{kind: served}
	case status < http.StatusInternalServerError, isMaintenancePage:
		return Outcome{kind: declined}
	}
	return Outcome{kind: failed, status: status}
}

// IsServed reports whether the request has succeeded.
func (o Outcome) IsServed() bool { return o.kind == served }

// Abandoned returns the outcome of an attempt that its client gives up now.
func (a Attempt) Abandoned(now time.Time) Outcome {
	if now.Sub(a.Start) < minAbandoned {
		return Unknown
	}
	return TimedOut
}

// End records the outcome of an attempt.
func (a Attempt) End(outcome Outcome, now time.Time) {
	a.log.mu.Lock()
	defer a.log.mu.Unlock()
	r := a.record
	if a.MayHang {
		r.waiting--
	}
	took := now.Sub(a.Start)
	switch {
	case outcome == TimedOut && took < 2*r.slowest: // a long poll
		return
	case outcome == Unknown:
		if a.MayHang {
			r.slowest = max(r.slowest, took)
		}
		return
	case outcome.kind == declined:
		r.addSuccess(a.Client)
	case outcome.kind == served:
		r.addSuccess(a.Client)
		r.served++
		r.slowest = max(r.slowest, took)
		a.log.hasServed = true
	default:
		r.addFailure(a, outcome.status, now)
	}
	r.lastAt, r.waitingSince = now, now
}

// snapshot returns a copy of the records, each with its current run.
func (l *Log) snapshot(now time.Time) (_ map[uint64]urlRecord, hasServed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	urls := make(map[uint64]urlRecord, len(l.urls))
	for key, r := range l.urls {
		r.dropEndedRuns(now)
		copied := *r
		copied.intermittent = nil
		if run := r.currentRun(); run != nil {
			copied.run = new(*run)
		}
		urls[key] = copied
	}
	return urls, l.hasServed
}

// hasTrouble reports whether the requests for some URL are failing, or may hang.
func (l *Log) hasTrouble(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.urls {
		if r.currentRun() != nil || r.waiting > 0 && now.Sub(r.waitingSince) >= minHang {
			return true
		}
	}
	return false
}
