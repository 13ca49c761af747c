package routing

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics count what the subscribers do. No label names an object.
type metrics struct {
	seconds *prometheus.HistogramVec // by subscriber
	errors  *prometheus.CounterVec   // by subscriber
}

// newMetrics registers the metrics with reg unless it is nil.
func newMetrics(reg *prometheus.Registry) metrics {
	m := metrics{
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "mainstay_node_route_seconds",
			Help:    "Time to apply a change to one part of the node's network.",
			Buckets: prometheus.ExponentialBuckets(0.0005, 4, 8),
		}, []string{"part"}),
		errors: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mainstay_node_route_errors_total",
			Help: "Changes that could not be applied to a part of the node's network.",
		}, []string{"part"}),
	}
	if reg != nil {
		reg.MustRegister(m.seconds, m.errors)
	}
	return m
}

func (m metrics) observeApply(subscriber string, took time.Duration, err error) {
	m.seconds.WithLabelValues(subscriber).Observe(took.Seconds())
	if err != nil {
		m.errors.WithLabelValues(subscriber).Inc()
	}
}
