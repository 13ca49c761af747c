package node

import (
	"context"
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mainstay-cluster/mainstay/node/eviction"
)

// metrics counts what the agent does. There are no per-object labels.
type metrics struct {
	actions *prometheus.CounterVec // by action and outcome
	starts  prometheus.Histogram
	looks   prometheus.Histogram
	pods    prometheus.Gauge

	evictions *prometheus.CounterVec // by signal
}

// newMetrics returns metrics that are registered on reg, unless that is nil.
func newMetrics(reg *prometheus.Registry) *metrics {
	m := &metrics{
		actions: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mainstay_node_actions_total",
			Help: "Steps taken on the engine, by action and outcome (ok, error, cancelled).",
		}, []string{"action", "outcome"}),
		starts: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "mainstay_node_pod_start_seconds",
			Help:    "From a Pod's arrival on the node until all its containers run.",
			Buckets: prometheus.ExponentialBuckets(0.05, 2, 13),
		}),
		looks: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "mainstay_node_look_seconds",
			Help:    "Duration of a full look at the engine.",
			Buckets: prometheus.ExponentialBuckets(0.001, 2, 14),
		}),
		pods: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "mainstay_node_pods",
			Help: "Pods this agent takes care of.",
		}),
		evictions: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mainstay_node_evictions_total",
			Help: "Pods evicted because the node was short of something, by signal.",
		}, []string{"signal"}),
	}
	for _, signal := range eviction.Signals() { // so that an alert on an increase sees the first eviction
		m.evictions.WithLabelValues(string(signal))
	}
	if reg != nil {
		reg.MustRegister(m.actions, m.starts, m.looks, m.pods, m.evictions)
	}
	return m
}

// outcome returns the label for how a step ended.
func outcome(err error) string {
	switch {
	case err == nil:
		return "ok"
	case errors.Is(err, context.Canceled), errors.Is(err, errSuperseded):
		return "cancelled"
	default:
		return "error"
	}
}
