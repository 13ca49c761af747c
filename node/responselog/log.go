// Package responselog records how Pods respond to each URL, and compares new Pods with those that served their Service
// before. The router and node/network/httptap fill the logs, and a Watcher passes their reports to the agent. The rule
// is in rule.go, and entrance.go applies it to the Pods behind a Service.
package responselog

import (
	"net/http"
	"net/netip"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object/responses"
)

const (
	// maxLoggedURLs bounds a Log. The URLs that are requested most often stay.
	maxLoggedURLs = 256
	// evictionSample is how many URLs compete when one must go.
	evictionSample = 4
	// hangAfter is how long a request must wait before it may hang. A rollout must hear of that before it goes on.
	hangAfter = time.Second
	// minAbandoned is how long a client must have waited before its disconnection counts as a failure.
	minAbandoned = 2 * time.Second
	// successesPerFailure is how many requests may succeed for each that fails while a run lasts.
	successesPerFailure = 2
)

// Log records how one endpoint has responded to each URL. It keeps only hashes, because URLs may hold secrets.
// Safe for concurrent use.
type Log struct {
	address netip.Addr

	mu    sync.Mutex
	urls  map[uint64]*urlRecord // guarded by mu
	total urlRecord             // of all URLs; guarded by mu
}

// NewLog returns an empty Log for the Pod with an address.
func NewLog(address netip.Addr) *Log { return &Log{address: address} }

// urlRecord holds the outcomes of one method and URL.
type urlRecord struct {
	isPage, isAsset bool // see Request
	served          int
	run             failureRun
	slowest         time.Duration // the longest wait for a header that was no failure
	askedAt         time.Time     // of the last request

	servedAt time.Time // when the last request began that was served

	waiting      int       // requests without a body that have no response yet
	waitingSince time.Time // since when none of them has got one
}

// failureRun is a time in which at least a third of some requests fail. The zero value means that they work.
type failureRun struct {
	failures, successes int
	since, last         time.Time
	status              int // of the last failure
}

// Request describes a request to an endpoint.
type Request struct {
	Key     uint64 // a hash of the method and the URL
	IsPage  bool   // the method is GET or HEAD, so the outcome depends on no body
	IsAsset bool   // see the function IsAsset
	MayHang bool   // it has no body, so the client cannot be the slow one
}

var assetExtensions = strings.Fields(".css .js .mjs .map .ico .png .jpg .jpeg .gif .svg .webp .avif .woff .woff2 .ttf")

// IsAsset reports whether a path, with or without a query, is named like a static file. A broken release still serves
// those, so they do not show that it works.
func IsAsset(target string) bool {
	target, _, _ = strings.Cut(target, "?")
	extension := path.Ext(target)
	isSame := func(other string) bool { return strings.EqualFold(extension, other) }
	return extension != "" && slices.ContainsFunc(assetExtensions, isSame)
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
		r = &urlRecord{isPage: request.IsPage, isAsset: request.IsAsset}
		l.add(request.Key, r)
	}
	r.askedAt, l.total.askedAt = now, now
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
			if compared == 0 || candidate.askedAt.Before(l.urls[oldest].askedAt) {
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
	r, took := a.record, now.Sub(a.Start)
	if a.MayHang {
		r.waiting--
		if outcome.kind != failed {
			r.slowest = max(r.slowest, took)
		}
	}
	isLongPoll := outcome == TimedOut && took < 2*r.slowest
	if outcome != Unknown && !isLongPoll {
		r.waitingSince = now
		if outcome.IsServed() && a.Start.After(r.servedAt) {
			r.servedAt = a.Start
		}
		r.add(outcome, now)
		a.log.total.add(outcome, now)
	}
}

func (r *urlRecord) add(outcome Outcome, now time.Time) {
	run := &r.run
	if outcome.kind == failed {
		if run.failures == 0 {
			run.since = now
		}
		run.failures++
		run.last, run.status = now, outcome.status
		return
	}
	if outcome.IsServed() {
		r.served++
	}
	run.successes++
	if run.successes > successesPerFailure*run.failures || now.Sub(run.last) >= responses.Quiet {
		*run = failureRun{}
	}
}

// summary is what the rule needs of a Log.
type summary struct {
	total    urlRecord
	pages    int                  // how many it has served, without assets
	answers  int                  // how often it has served them
	assets   int                  // how many assets it has served
	troubled map[uint64]urlRecord // the URLs that fail or hang
}

func (l *Log) summary(now time.Time) summary {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := summary{total: l.total, troubled: map[uint64]urlRecord{}}
	for key, r := range l.urls {
		switch {
		case !r.isPage || r.served == 0:
		case r.isAsset:
			s.assets++
		default:
			s.pages++
			s.answers += r.served
		}
		if r.run.failures > 0 || r.waiting > 0 && now.Sub(r.waitingSince) >= hangAfter {
			s.troubled[key] = *r
		}
	}
	return s
}

// recordOf returns the zero value for a URL that was not requested.
func (l *Log) recordOf(key uint64) urlRecord {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r := l.urls[key]; r != nil {
		return *r
	}
	return urlRecord{}
}
