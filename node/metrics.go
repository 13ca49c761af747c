package node

import (
	"context"
	"errors"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics counts what the agent does. There are no per-object labels.
type metrics struct {
	actions          *prometheus.CounterVec // by action and outcome
	podStartDuration prometheus.Histogram
	relistDuration   prometheus.Histogram
	pods             prometheus.Gauge
}

// newMetrics returns metrics that are registered on reg. If reg is nil, they are not registered.
func newMetrics(reg *prometheus.Registry) *metrics {
	m := &metrics{
		actions: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mainstay_node_actions_total",
			Help: "Operations on the container engine, by action and outcome (ok, error, cancelled).",
		}, []string{"action", "outcome"}),
		podStartDuration: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "mainstay_node_pod_start_seconds",
			Help:    "Time from a Pod's arrival on the node until all its containers are running.",
			Buckets: prometheus.ExponentialBuckets(0.05, 2, 13),
		}),
		relistDuration: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "mainstay_node_look_seconds",
			Help:    "Duration of a relist of all containers on the engine.",
			Buckets: prometheus.ExponentialBuckets(0.001, 2, 14),
		}),
		pods: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "mainstay_node_pods",
			Help: "Number of Pods that this agent manages.",
		}),
	}
	if reg != nil {
		reg.MustRegister(m.actions, m.podStartDuration, m.relistDuration, m.pods)
	}
	return m
}

// outcomeLabel returns the label for how a step ended.
func outcomeLabel(err error) string {
	switch {
	case err == nil:
		return "ok"
	case errors.Is(err, context.Canceled), errors.Is(err, errSuperseded):
		return "cancelled"
	default:
		return "error"
	}
}
