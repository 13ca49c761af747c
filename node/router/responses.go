package router

import (
	"errors"
	"hash/maphash"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// maxLoggedURLs bounds a responseLog. The URLs that are requested most often stay.
	maxLoggedURLs = 256
	// evictionSample is how many URLs compete when one must go.
	evictionSample = 4
	// minAbandoned is how long a client must have waited before its disconnection counts as a failure.
	minAbandoned = 2 * time.Second
	// statusNoResponse stands for a request that hangs, or that was given up.
	statusNoResponse = 0
)

// responseLog records how one endpoint has responded to each URL. It keeps only hashes, because URLs may hold secrets.
// The zero value is ready to use.
type responseLog struct {
	mu   sync.Mutex
	urls map[uint64]*urlRecord // guarded by mu
}

// urlRecord holds the outcomes of one method and URL.
type urlRecord struct {
	isRead         bool // the method is GET or HEAD, so the outcome depends on no body
	served, failed int
	slowest        time.Duration // of the requests that were served, until the header
	lastAt         time.Time     // of the last outcome

	waiting      int       // requests without a body that have no response yet
	waitingSince time.Time // since when none of them has got one

	run *failureRun // nil unless the last request has failed
}

// failureRun is the failed requests since the last one that did not fail.
type failureRun struct {
	count   int
	since   time.Time
	status  int          // of the last one
	clients []netip.Addr // at most manyFailures
}

// attempt is one request to an endpoint.
type attempt struct {
	record  *urlRecord
	client  netip.Addr
	start   time.Time
	mayHang bool // it has no body, so the client cannot be the slow one
}

// urlKey identifies a request's method and URL.
func (x *exchange) urlKey() uint64 {
	return maphash.Comparable(x.router.urlSeed, [...]string{x.in.Method, x.hostname, x.rawPath, x.in.URL.RawQuery})
}

// begin records that a request is sent. The caller must call end.
func (l *responseLog) begin(x *exchange, now time.Time) attempt {
	key := x.urlKey()
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.urls[key]
	if r == nil {
		r = &urlRecord{isRead: x.in.Method == http.MethodGet || x.in.Method == http.MethodHead, lastAt: now}
		l.add(key, r)
	}
	a := attempt{record: r, client: x.client, start: now, mayHang: x.in.ContentLength == 0}
	if a.mayHang {
		if r.waiting == 0 {
			r.waitingSince = now
		}
		r.waiting++
	}
	return a
}

// add adds a URL, in place of one that has not been requested for long. The caller holds mu.
func (l *responseLog) add(key uint64, r *urlRecord) {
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

// outcome is what a request says about an endpoint.
type outcome int

const (
	outcomeUnknown  outcome = iota // it never got there, or the client is at fault
	outcomeDeclined                // a 4xx status, or a maintenance page
	outcomeServed
	outcomeFailed
)

// outcomeOf classifies the result of a request that has taken some time. status is set for outcomeFailed.
func (x *exchange) outcomeOf(response *http.Response, err error, took time.Duration) (_ outcome, status int) {
	switch {
	case err == nil && response.StatusCode < http.StatusBadRequest:
		return outcomeServed, 0
	case err == nil && (response.StatusCode < http.StatusInternalServerError || isMaintenancePage(response)):
		return outcomeDeclined, 0
	case err == nil:
		return outcomeFailed, response.StatusCode
	case isDialError(err), x.in.ContentLength != 0: // the agent reports closed ports, and a body may have broken off
		return outcomeUnknown, 0
	case errors.Is(err, errUpstreamTimeout):
		return outcomeFailed, statusNoResponse
	case x.in.Context().Err() == nil && isConnectionLost(err):
		return outcomeFailed, http.StatusBadGateway
	case took >= minAbandoned:
		return outcomeFailed, statusNoResponse
	}
	return outcomeUnknown, 0
}

func isMaintenancePage(response *http.Response) bool {
	return response.StatusCode == http.StatusServiceUnavailable && response.Header.Get("Retry-After") != ""
}

// recordOutcome ends an attempt. An endpoint that has been removed may be stopping, so its failures say nothing.
func (x *exchange) recordOutcome(a attempt, response *http.Response, err error) {
	now := time.Now()
	result, status := x.outcomeOf(response, err, now.Sub(a.start))
	switch {
	case result == outcomeServed:
		x.backend.service.served.Add(1)
	case x.endpoint.removed.Load():
		result = outcomeUnknown
	}
	x.endpoint.responses.end(a, result, status, now)
}

// end records the outcome of an attempt.
func (l *responseLog) end(a attempt, result outcome, status int, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := a.record
	if a.mayHang {
		r.waiting--
	}
	switch result {
	case outcomeUnknown:
		return
	case outcomeDeclined:
		r.run = nil
	case outcomeServed:
		r.run = nil
		r.served++
		r.slowest = max(r.slowest, now.Sub(a.start))
	case outcomeFailed:
		r.failed++
		r.addFailure(a, status)
	}
	r.lastAt, r.waitingSince = now, now
}

func (r *urlRecord) addFailure(a attempt, status int) {
	if r.run == nil {
		r.run = &failureRun{since: a.start}
	}
	r.run.count++
	r.run.status = status
	if len(r.run.clients) < manyFailures && !slices.Contains(r.run.clients, a.client) {
		r.run.clients = append(r.run.clients, a.client)
	}
}
