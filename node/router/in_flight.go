package router

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

// inFlightInterval is how often a removed endpoint is checked for requests. It adds to the time of a replacement.
const inFlightInterval = 5 * time.Millisecond

// countStream records a response that goes on until one side closes it. Nothing waits for its end.
func (x *exchange) countStream(response *http.Response) {
	isEventStream := strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream")
	if e := x.endpoint; isEventStream || response.StatusCode == http.StatusSwitchingProtocols {
		e.streams.Add(1)
		x.cleanups = append(x.cleanups, func() { e.streams.Add(-1) })
	}
}

// hasRequests reports whether the endpoint has requests in flight, apart from streams.
func (e *endpoint) hasRequests() bool { return e.inFlight.Load() > e.streams.Load() }

// rememberRemoved keeps removed endpoints for AwaitRequests, as long as they have requests. The caller holds mu, and
// has marked them as removed.
func (r *Router) rememberRemoved(removed []*endpoint) {
	isIdle := func(e *endpoint) bool { return !e.hasRequests() }
	r.removed = slices.DeleteFunc(append(r.removed, removed...), isIdle)
}

// AwaitRequests waits until the removed endpoints with an address have responded to their requests, or ctx is done.
func (r *Router) AwaitRequests(ctx context.Context, address netip.Addr) {
	r.mu.Lock()
	removed := slices.Clone(r.removed)
	r.mu.Unlock()
	for _, e := range removed {
		for e.address.Addr() == address && e.hasRequests() {
			if !backoff.Sleep(ctx, inFlightInterval) {
				return
			}
		}
	}
}

func (r *Router) handleAwaitRequests(w http.ResponseWriter, in *http.Request) {
	address, err := netip.ParseAddr(in.PathValue("address"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	r.AwaitRequests(in.Context(), address)
}

// AwaitRequests calls Router.AwaitRequests.
func (c *Client) AwaitRequests(ctx context.Context, address netip.Addr) error {
	response, err := c.request(ctx, http.MethodPost, "/await-requests/"+address.String(), nil)
	if err != nil {
		return err
	}
	return response.Close()
}
