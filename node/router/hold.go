package router

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

const (
	// retryHeldAfter is the least time between two attempts of a held request.
	retryHeldAfter = 20 * time.Millisecond
	// heldAttemptsPerSecond spreads the held requests of a port out, so that they do not overflow the listen queue of
	// the successor.
	heldAttemptsPerSecond = 1000
	// retryAfterSeconds is sent to clients whose requests cannot be held.
	retryAfterSeconds = "5"

	// maxHeldBytes bounds the memory of all held requests. Each counts as at least bytesPerRequest, for its goroutines
	// and buffers, so at most 4096 are held.
	maxHeldBytes    = 128 << 20
	bytesPerRequest = 32 << 10
	// maxBufferedBody is how much of a body net/http accepts by HTTP/2 before anybody reads it. With HTTP/1.1, the body
	// stays in the kernel.
	maxBufferedBody = 1 << 20
)

var (
	errHeldTooLong = errors.New("the Service's new endpoint is not listening yet")
	errTooManyHeld = errors.New("too many requests are waiting for new endpoints")
)

// replacement is the time from the planned stop of a port's endpoint until another one accepts connections. Only its
// shared part changes.
type replacement struct {
	began, until time.Time
	*replacementState
}

// replacementState is shared by all versions of a replacement.
type replacementState struct {
	isOver atomic.Bool // an endpoint that is not terminating has responded
	pace   *rate.Limiter
}

func newReplacement(now time.Time) *replacement {
	state := &replacementState{pace: rate.NewLimiter(heldAttemptsPerSecond, 1)}
	return &replacement{began: now, until: now.Add(traffic.MaxReplacement), replacementState: state}
}

// nextReplacement returns the replacement of a port after an update, or nil. before may be nil.
func nextReplacement(before *servicePort, port Port, now time.Time) *replacement {
	if before == nil {
		before = &servicePort{}
	}
	for _, address := range port.Terminating {
		if !slices.Contains(before.Terminating, address) {
			return newReplacement(now)
		}
	}
	if before.replacement == nil || len(before.Terminating) == 0 {
		return before.replacement
	}
	extended := *before.replacement // the successor may not even exist yet
	extended.until = now.Add(traffic.MaxReplacement)
	return &extended
}

// isUnderWay reports whether new requests are held. r may be nil.
func (r *replacement) isUnderWay(now time.Time) bool {
	return r != nil && !r.isOver.Load() && now.Before(r.until)
}

// end records that a successor has responded. r may be nil.
func (r *replacement) end() {
	if r != nil && !r.isOver.Load() { // every request gets here, and reading is cheaper
		r.isOver.Store(true)
	}
}

// successors returns the Services that take the place of others in an update's Hosts, as after a rename. The caller
// holds mu.
func (r *Router) successors(u *Update) map[ServiceName]bool {
	found := map[ServiceName]bool{}
	for i := range u.Hosts {
		old := r.config.Hosts[u.Hosts[i].Key()]
		if old == nil {
			continue
		}
		before, after := backendServices(old), backendServices(&u.Hosts[i])
		hasLostService := false
		for name := range before {
			hasLostService = hasLostService || !after[name] && r.service(name).mayServe()
		}
		for name := range after {
			found[name] = found[name] || hasLostService && !before[name]
		}
	}
	return found
}

func backendServices(host *ingress.Host) map[ServiceName]bool {
	names := map[ServiceName]bool{}
	for b := range host.Backends() {
		names[ServiceName{Namespace: b.Namespace, Name: b.Service}] = true
	}
	return names
}

// heldRequest is a request that waits for the successor of an endpoint. The zero value is one that has not waited yet.
type heldRequest struct {
	deadline time.Time
	bytes    int64 // its share of maxHeldBytes
}

// hold waits until it is time for another attempt. It returns the error of the last attempt if no replacement is under
// way.
func (x *exchange) hold(ctx context.Context, h *heldRequest, lastErr error) error {
	now, wasHeld := time.Now(), !h.deadline.IsZero()
	port := x.backend.service.port(x.backend.Port, x.backend.PortName)
	if port == nil || port.replacement == nil || !wasHeld && !port.replacement.isUnderWay(now) {
		return lastErr
	}
	if !wasHeld {
		size := memoryOf(x.in)
		if !x.router.heldBytes.TryAcquire(size) {
			return errTooManyHeld
		}
		*h = heldRequest{deadline: now.Add(x.router.maxHold), bytes: size}
		x.router.metrics.held.Inc()
	}
	if now.After(h.deadline) {
		return errHeldTooLong
	}
	turn := port.replacement.pace.ReserveN(now.Add(retryHeldAfter), 1)
	if !backoff.Sleep(ctx, turn.DelayFrom(now)) {
		return context.Cause(ctx)
	}
	return nil
}

// release ends the wait of a request, if it has waited.
func (x *exchange) release(h *heldRequest) {
	if h.bytes > 0 {
		x.router.heldBytes.Release(h.bytes)
		x.router.metrics.held.Dec()
	}
}

// memoryOf estimates how much memory a request takes while it is held.
func memoryOf(in *http.Request) int64 {
	text := len(in.RequestURI)
	for name, values := range in.Header {
		for _, value := range values {
			text += len(name) + len(value)
		}
	}
	size := int64(bytesPerRequest + text)
	switch {
	case in.ProtoMajor == 1:
		return size
	case in.ContentLength < 0:
		return size + maxBufferedBody
	}
	return size + min(in.ContentLength, maxBufferedBody)
}
