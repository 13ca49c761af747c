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
}

func newMetrics() *metrics {
	m := &metrics{
		registry: prometheus.NewRegistry(),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mainstay_http_requests_total",
			Help: "Requests from outside, by host as declared and by status; 499: the client left before the answer.",
		}, []string{"host", "code"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "mainstay_http_request_seconds",
			Help:    "From the headers of a request to the end of its answer.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 8),
		}, []string{"host"}),
	}
	m.registry.MustRegister(m.requests, m.seconds)
	return m
}

func (m *metrics) served(host string, code int, took time.Duration) {
	m.requests.WithLabelValues(host, strconv.Itoa(code)).Inc()
	m.seconds.WithLabelValues(host).Observe(took.Seconds())
}

// forget drops a host that is no longer declared.
func (m *metrics) forget(host string) {
	m.requests.DeletePartialMatch(prometheus.Labels{"host": host})
	m.seconds.DeleteLabelValues(host)
}

func (m *metrics) handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{})
}
