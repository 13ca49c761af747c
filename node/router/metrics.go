package router

import (
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// metrics counts requests. Labels use the names of declared Hosts, never client input, so cardinality is bounded.
type metrics struct {
	registry *prometheus.Registry
	requests *prometheus.CounterVec   // by host and code
	seconds  *prometheus.HistogramVec // by host
	held     prometheus.Gauge
}

func newMetrics() *metrics {
	m := &metrics{
		registry: prometheus.NewRegistry(),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mainstay_http_requests_total",
			Help: "External HTTP requests, by declared host and status code. 499 means that the client disconnected.",
		}, []string{"host", "code"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "mainstay_http_request_seconds",
			Help:    "Request duration, from receiving the headers to the end of the response.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 8),
		}, []string{"host"}),
		held: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "mainstay_http_held_requests",
			Help: "Requests that are waiting for the successor of a Pod.",
		}),
	}
	m.registry.MustRegister(m.requests, m.seconds, m.held)
	return m
}

func (m *metrics) observe(host string, code int, took time.Duration) {
	m.requests.WithLabelValues(host, strconv.Itoa(code)).Inc()
	m.seconds.WithLabelValues(host).Observe(took.Seconds())
}

// deleteHost drops a host that is no longer declared.
func (m *metrics) deleteHost(host string) {
	m.requests.DeletePartialMatch(prometheus.Labels{"host": host})
	m.seconds.DeleteLabelValues(host)
}

func (m *metrics) handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{})
}
