package agent

import (
	"context"
	"io"
	"net/http"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/server/pki"
	"github.com/mainstay-cluster/mainstay/server/serve"
)

const (
	// maxScrapes limits the scrapes that are forwarded at the same time. Anybody who reaches the port can start one.
	maxScrapes = 8
	// maxAuthorization limits the header that is forwarded. ID tokens with many groups have a few kilobytes.
	maxAuthorization = 64 << 10
)

// metrics serves link.MetricsPaths. The agent's own metrics are served to a certificate, even without a server.
// Requests with a bearer token are forwarded to a server.
func (n *Node) metrics(host Host, client *link.Client) http.Handler {
	sources := prometheus.Gatherers{n.Registry}
	if host.Metrics != nil {
		sources = append(sources, host.Metrics)
	}
	own := serve.Only(promhttp.HandlerFor(sources, promhttp.HandlerOpts{}), pki.GroupServers, pki.GroupViewers)
	forwarded := forwardScrapes(client)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		hasCertificate := r.TLS != nil && len(r.TLS.VerifiedChains) > 0
		if r.URL.Path == link.PathMetrics && (hasCertificate || !hasToken(r)) {
			own.ServeHTTP(w, r)
			return
		}
		forwarded.ServeHTTP(w, r)
	})
}

func hasToken(r *http.Request) bool {
	header := r.Header.Get("Authorization")
	scheme, _, _ := strings.Cut(header, " ")
	return strings.EqualFold(scheme, "Bearer") && len(header) <= maxAuthorization
}

// forwardScrapes forwards each request and its token to a server, and relays the answer.
func forwardScrapes(client *link.Client) http.HandlerFunc {
	running := make(chan struct{}, maxScrapes)
	return func(w http.ResponseWriter, r *http.Request) {
		if !hasToken(r) {
			const why = "a bearer token with the right to get nodes/metrics is required"
			http.Error(w, why, http.StatusUnauthorized)
			return
		}
		select {
		case running <- struct{}{}:
			defer func() { <-running }()
		case <-r.Context().Done():
			return
		}
		scrape := link.Scrape{Path: r.URL.Path, Authorization: r.Header.Get("Authorization")}
		// The server goes on if the scraper disconnects, so the scrape must count until it is answered or times out.
		got, err := client.Scrape(context.WithoutCancel(r.Context()), scrape)
		switch {
		case apierrors.IsNotFound(err):
			http.Error(w, "the server is too old to check tokens for agents: upgrade it", http.StatusNotImplemented)
		case err != nil: // the caller is not authenticated, so it does not get the error
			http.Error(w, "no server answers, so the token cannot be checked", http.StatusServiceUnavailable)
		case got.Code != http.StatusOK:
			http.Error(w, strings.TrimSpace(got.Body), got.Code)
		default:
			w.Header().Set("Content-Type", link.MetricsType)
			_, _ = io.WriteString(w, got.Body) // an error means that the client has disconnected
		}
	}
}
