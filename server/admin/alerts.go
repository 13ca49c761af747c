package admin

import (
	"context"
	"net/http"
	"net/url"

	"github.com/mainstay-cluster/mainstay/controllers/alerts"
)

// Alerts lists the receivers and the problems, as seen by the server on this host.
func (c Client) Alerts(ctx context.Context) (status alerts.Status, err error) {
	return status, c.call(ctx, http.MethodGet, "/alerts", nil, &status)
}

// TestAlerts sends a test alert to the named receiver, or to all if name is "". The leader sends it, because
// its network and its --webhooks are the ones that alerts use.
func (c Client) TestAlerts(ctx context.Context, name string) (results []alerts.TestResult, err error) {
	return results, c.call(ctx, http.MethodPost, "/alerts/test?name="+url.QueryEscape(name), nil, &results)
}

func (s *Server) listAlerts(*http.Request) (any, error) { return s.Alerts.Status(), nil }
