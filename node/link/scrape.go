package link

import (
	"context"
	"time"
)

// PathScrape is where an agent forwards a request for its metrics. Only servers can check the bearer token in it.
const PathScrape = "/mainstay/v1/node/scrape"

// The paths of a node's metrics. They are the kubelet's.
const (
	PathMetrics          = "/metrics"          // of the agent itself
	PathResourceMetrics  = "/metrics/resource" // what the node, its Pods and their containers use
	PathContainerMetrics = "/metrics/cadvisor" // what containers use, with cAdvisor's labels
)

// MetricsPaths returns the paths of a node's metrics.
func MetricsPaths() []string { return []string{PathMetrics, PathResourceMetrics, PathContainerMetrics} }

// MetricsType is the content type of Prometheus' text format.
const MetricsType = "text/plain; version=0.0.4; charset=utf-8"

// ScrapeTimeout limits a server's work on a Scrape. It is below requestTimeout, so that a slow scrape does not make the
// agent switch to another server.
const ScrapeTimeout = requestTimeout - 2*time.Second

// Scrape is a request for the metrics of the calling node. Never print it.
type Scrape struct {
	Path          string `json:"path"`          // one of MetricsPaths
	Authorization string `json:"authorization"` // the scraper's header
}

// Scraped is the answer for the scraper: the metrics, or a Status that says why not.
type Scraped struct {
	Code int    `json:"code"`
	Body string `json:"body"`
}

// Scrape forwards a scrape. The error is apierrors.IsNotFound if the server is too old for that.
func (c *Client) Scrape(ctx context.Context, s Scrape) (Scraped, error) {
	return call[Scraped](ctx, c, PathScrape, s, requestTimeout)
}
