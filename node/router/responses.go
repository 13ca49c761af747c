package router

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"net/http"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/node/responselog"
)

// attempt is a request in the log of its endpoint, and in that of its Service.
type attempt struct{ atEndpoint, atEntrance responselog.Attempt }

// beginAttempt records that the request is sent to x.endpoint. The caller must call endAttempt.
func (x *exchange) beginAttempt() attempt {
	url := [...]string{x.in.Method, x.hostname, x.rawPath, x.in.URL.RawQuery}
	request := responselog.Request{
		Key:     maphash.Comparable(x.router.urlSeed, url),
		IsPage:  x.in.Method == http.MethodGet || x.in.Method == http.MethodHead,
		IsAsset: responselog.IsAsset(x.rawPath),
		MayHang: x.in.ContentLength == 0,
	}
	now := time.Now()
	return attempt{
		atEndpoint: x.endpoint.responses.Begin(request, now),
		atEntrance: x.backend.service.responses.Entrance().Begin(request, now),
	}
}

// endAttempt records the result. An endpoint that has been removed may be stopping, so its failures say nothing.
func (x *exchange) endAttempt(a attempt, response *http.Response, err error) {
	now := time.Now()
	outcome := x.outcomeOf(a.atEndpoint, response, err, now)
	switch {
	case outcome.IsServed() && a.atEndpoint.IsPage:
		x.backend.service.responses.MarkBusy()
	case !outcome.IsServed() && x.endpoint.removed.Load():
		outcome = responselog.Unknown
	}
	a.atEndpoint.End(outcome, now)
	a.atEntrance.End(outcome, now)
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
func (r *Router) Responses(now time.Time, switches ...responselog.Switch) (report responses.Report) {
	byProject := map[string][]responselog.Switch{}
	for _, s := range switches {
		byProject[s.Service.Namespace] = append(byProject[s.Service.Namespace], s)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, s := range r.services {
		s.responses.SetSwitches(byProject[name.Namespace], now)
		s.responses.AddTo(&report, types.NamespacedName(name), now)
	}
	return report
}

func (r *Router) handleResponses(w http.ResponseWriter, in *http.Request) {
	var switches []responselog.Switch
	_ = json.NewDecoder(in.Body).Decode(&switches) // an older agent sends none
	writeJSON(w, r.Responses(time.Now(), switches...))
}

// Responses returns the result of Router.Responses. The method is GET, because older routers know no other.
func (c *Client) Responses(ctx context.Context, switches []responselog.Switch) (responses.Report, error) {
	body, err := json.Marshal(switches)
	if err != nil {
		return responses.Report{}, fmt.Errorf("encode the switches: %w", err)
	}
	return requestJSON[responses.Report](ctx, c, http.MethodGet, "/responses", body)
}
