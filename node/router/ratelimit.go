package router

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"
	"unique"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/node/network/relay"
)

// maxClients is the size of each of the two generations of clients whose request rates are tracked. Both together
// take less than 16 MB.
const maxClients = 50_000

// rateLimiter counts the requests of clients for the rules that have an ingress.Rate. The counts outlive changes of the
// rules. It is safe for concurrent use.
type rateLimiter struct {
	epoch time.Time

	mu sync.Mutex
	// When recent is full it replaces older, so the least recently seen clients are evicted. Guarded by mu.
	recent, older map[clientKey]nextArrival
	inFlight      map[clientKey]int64 // requests in flight; guarded by mu
}

// clientKey identifies a client address within the rules of one Ingress or route.
type clientKey struct {
	origin  unique.Handle[ingress.RouteRef]
	address netip.Addr
}

// nextArrival holds when a client's next request is due, as the time since rateLimiter.epoch, for the limit per minute
// and the limit per second. It is the state of the generic cell rate algorithm.
type nextArrival struct{ minute, second time.Duration }

func newRateLimiter() *rateLimiter {
	return &rateLimiter{epoch: time.Now(), recent: map[clientKey]nextArrival{}, inFlight: map[clientKey]int64{}}
}

// acquire reports whether a request is within the limits, and counts it if so. If limits.Connections is set, the caller
// must then call release.
func (l *rateLimiter) acquire(key clientKey, limits *ingress.Rate, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if limits.Connections > 0 && l.inFlight[key] >= limits.Connections {
		return false
	}
	if (limits.PerMinute > 0 || limits.PerSecond > 0) && !l.allow(key, limits, now.Sub(l.epoch)) {
		return false
	}
	if limits.Connections > 0 {
		l.inFlight[key]++
	}
	return true
}

// allow counts a request, unless it exceeds a rate. The caller holds mu.
func (l *rateLimiter) allow(key clientKey, limits *ingress.Rate, now time.Duration) bool {
	due := l.due(key)
	minute, minuteOK := advance(due.minute, now, time.Minute, limits.PerMinute, limits.Burst)
	second, secondOK := advance(due.second, now, time.Second, limits.PerSecond, limits.Burst)
	if minuteOK && secondOK {
		due = nextArrival{minute: minute, second: second}
	}
	l.recent[key] = due
	return minuteOK && secondOK
}

// take counts a request, unless it exceeds the rate of a middleware. It reports whether it did.
func (l *rateLimiter) take(key clientKey, q *ingress.Quota, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	due := l.due(key)
	next, ok := advance(due.second, now.Sub(l.epoch), q.Interval, 1, q.Burst-1)
	if ok {
		due.second = next
	}
	l.recent[key] = due
	return ok
}

// due returns the state of a client, and makes room for it in recent. The caller holds mu.
func (l *rateLimiter) due(key clientKey) nextArrival {
	due, known := l.recent[key]
	if !known {
		due = l.older[key]
		if len(l.recent) >= maxClients {
			l.older, l.recent = l.recent, map[clientKey]nextArrival{}
		}
	}
	return due
}

// advance returns when the next request is due, if limit requests are allowed per period. ok is false if the current
// request is more than burst periods early.
func advance(due, now, period time.Duration, limit, burst int64) (next time.Duration, ok bool) {
	if limit <= 0 {
		return 0, true
	}
	return max(due, now) + period/time.Duration(limit), due-now <= period*time.Duration(burst)
}

// release records that a request has finished.
func (l *rateLimiter) release(key clientKey) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inFlight[key]--
	if l.inFlight[key] == 0 {
		delete(l.inFlight, key)
	}
}

// passesRateLimits counts the request for these routes, once for each Ingress or other object that the routes come
// from. It reports whether the request is within their limits.
func (x *exchange) passesRateLimits(routes []*route) bool {
	for i, r := range routes {
		limits := r.Limits.Rate
		counted := slices.ContainsFunc(routes[:i], func(other *route) bool { return other.Origin == r.Origin })
		if limits == nil || counted || prefixesContain(limits.Exempt, x.client) {
			continue
		}
		key := clientKey{origin: unique.Make(r.Origin), address: relay.CountedAs(x.client)}
		if !x.router.rateLimiter.acquire(key, limits, x.start) {
			return false
		}
		if limits.Connections > 0 {
			x.cleanups = append(x.cleanups, func() { x.router.rateLimiter.release(key) })
		}
		if limits.BytesPerSecond > 0 && r == x.route {
			x.throttle = &throttle{rate: limits.BytesPerSecond, free: limits.BytesAfter}
		}
	}
	return true
}

// throttle paces the body of one response.
type throttle struct {
	rate int64     // bytes per second
	free int64     // bytes that may still be sent at full speed
	next time.Time // when more may be sent
}

// writesPerSecond is how many chunks of a throttled response are sent per second.
const writesPerSecond = 10

// reserve returns how many of the wanted bytes to send next, and how long to wait before that.
func (t *throttle) reserve(wanted int, now time.Time) (n int, wait time.Duration) {
	if t.free > 0 {
		n = int(min(int64(wanted), t.free))
		t.free -= int64(n)
		return n, 0
	}
	n = int(min(int64(wanted), max(1, t.rate/writesPerSecond)))
	if now.Sub(t.next) > time.Second/writesPerSecond { // make up for late timers, but not for pauses
		t.next = now
	}
	wait = t.next.Sub(now)
	t.next = t.next.Add(time.Duration(n) * time.Second / time.Duration(t.rate))
	return n, wait
}

// writeThrottled is Write for a response with a throttle.
func (x *exchange) writeThrottled(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		n, wait := x.throttle.reserve(len(p)-written, time.Now())
		if wait > 0 {
			_ = http.NewResponseController(x.ResponseWriter).Flush() // the next write reports any error
			if !backoff.Sleep(x.in.Context(), wait) {
				return written, context.Cause(x.in.Context())
			}
		}
		n, err = x.write(p[written : written+n])
		written += n
	}
	return written, err
}
