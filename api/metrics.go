package api

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mainstay-cluster/mainstay/object"
)

// metrics count requests by verb, resource and status code, never by object.
type metrics struct {
	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	open     *prometheus.GaugeVec
	encoded  prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) *metrics {
	m := &metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mainstay_api_requests_total", Help: "Requests answered, by verb, resource and status code.",
		}, []string{"verb", "resource", "code"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "mainstay_api_request_seconds",
			Help:    "Time to answer requests, except watches and long polls.",
			Buckets: prometheus.ExponentialBuckets(0.0005, 4, 8),
		}, []string{"verb", "resource"}),
		open: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "mainstay_api_requests_open", Help: "Requests being answered, watches and long polls among them.",
		}, []string{"verb"}),
		encoded: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "mainstay_api_changes_encoded_total",
			Help: "Changes encoded for watches. Watchers that want the same form share one encoding.",
		}),
	}
	if reg != nil {
		reg.MustRegister(m.requests, m.seconds, m.open, m.encoded)
	}
	return m
}

// longRunning lists the resources whose requests stay open until something happens.
var longRunning = []string{"node/pods", "node/files", "node/network", "log", "page"}

// start records the start of a request. The returned function records its end.
func (m *metrics) start(r *http.Request) func(code int) {
	verb, resource := labelsOf(r)
	m.open.WithLabelValues(verb).Inc()
	began := time.Now()
	return func(code int) {
		m.open.WithLabelValues(verb).Dec()
		m.requests.WithLabelValues(verb, resource, strconv.Itoa(code)).Inc()
		if verb != "watch" && !slices.Contains(longRunning, resource) {
			m.seconds.WithLabelValues(verb, resource).Observe(time.Since(began).Seconds())
		}
	}
}

// labelsOf returns verb and resource from a fixed set, so that clients cannot create new time series.
func labelsOf(r *http.Request) (verb, resource string) {
	if endpoint, ok := strings.CutPrefix(r.URL.Path, mainstayPrefix); ok {
		switch {
		case slices.Contains(endpoints, endpoint):
			return "call", endpoint
		case strings.HasPrefix(r.URL.Path, ServerPrefix):
			return "call", "server"
		}
		return "call", "other"
	}
	if isForPage(r) {
		return "get", "page"
	}
	at, ok := parsePath(r.URL.Path)
	switch {
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		verb = "write"
	case !ok || at.key.Name != "":
		verb = "get"
	case isTrue(r.URL.Query().Get("watch")):
		verb = "watch"
	default:
		verb = "list"
	}
	if !ok {
		return verb, "other"
	}
	kind, known := at.kind(object.Kinds())
	switch {
	case !known:
		return verb, "other"
	case at.sub == "log":
		return verb, at.sub
	}
	return verb, kind.Resource
}
