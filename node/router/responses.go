package router

import (
	"context"
	"errors"
	"hash/maphash"
	"net/http"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/node/responselog"
)

// beginAttempt records that the request is sent to x.endpoint. The caller must call endAttempt.
func (x *exchange) beginAttempt() responselog.Attempt {
	url := [...]string{x.in.Method, x.hostname, x.rawPath, x.in.URL.RawQuery}
	return x.endpoint.responses.Begin(responselog.Request{
		Key:     maphash.Comparable(x.router.urlSeed, url),
		IsPage:  x.in.Method == http.MethodGet || x.in.Method == http.MethodHead,
		MayHang: x.in.ContentLength == 0,
	}, time.Now())
}

// endAttempt records the result. An endpoint that has been removed may be stopping, so its failures say nothing.
func (x *exchange) endAttempt(a responselog.Attempt, response *http.Response, err error) {
	now := time.Now()
	outcome := x.outcomeOf(a, response, err, now)
	switch {
	case outcome.IsServed() && a.IsPage:
		x.backend.service.responses.MarkBusy()
	case !outcome.IsServed() && x.endpoint.removed.Load():
		outcome = responselog.Unknown
	}
	a.End(outcome, now)
}

func (x *exchange) outcomeOf(
	a responselog.Attempt, response *http.Response, err error, now time.Time,
) responselog.Outcome {
	switch {
	case err == nil:
		return responselog.Responded(response.StatusCode, response.Header.Get("Retry-After") != "")
	case isDialError(err), !a.MayHang: // the agent reports closed ports, and a body may have broken off
		return responselog.Unknown
	case errors.Is(err, errUpstreamTimeout):
		return responselog.TimedOut
	case x.in.Context().Err() == nil && isConnectionLost(err):
		return responselog.ConnectionLost
	}
	return a.Abandoned(now)
}

// Responses reports on all Services: see responselog.Service.AddTo.
func (r *Router) Responses(now time.Time) (report responses.Report) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, s := range r.services {
		s.responses.AddTo(&report, types.NamespacedName(name), now)
	}
	return report
}

// Responses returns the result of Router.Responses.
func (c *Client) Responses(ctx context.Context) (responses.Report, error) {
	return requestJSON[responses.Report](ctx, c, http.MethodGet, "/responses", nil)
}
