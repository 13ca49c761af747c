package nodelifecycle

import (
	"context"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/state"
)

// Metrics holds the metrics that are derived from Events.
type Metrics struct{ evictions prometheus.Counter }

// NewMetrics registers the metrics with reg.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	m := &Metrics{evictions: prometheus.NewCounter(prometheus.CounterOpts{
		Name: "mainstay_evictions_total",
		Help: "Number of Pods that this server has evicted because of NoExecute taints.",
	})}
	reg.MustRegister(m.evictions)
	return m
}

// LogEvents logs and counts the controllers' decisions until ctx is done. It follows their Events, since Reconcile
// functions have neither a logger nor metrics. It ignores Events from before the call.
func LogEvents(ctx context.Context, s *state.Store, log *slog.Logger, m *Metrics) error {
	return state.Follow(ctx, s, s.View().Version, func(c state.Change[*corev1.Event]) {
		happened := c.New != nil && (c.Old == nil || c.Old.Count < c.New.Count)
		if happened && c.New.Source.Component == component {
			m.record(c.New, log)
		}
	}, nil)
}

// record logs Events about nodes and the cluster. Evictions are counted but not logged, since there may be thousands.
func (m *Metrics) record(e *corev1.Event, log *slog.Logger) {
	switch e.Reason {
	case reasonEvicted:
		m.evictions.Inc()
	case reasonNodeNotReady:
		log.Warn("node is not Ready", "node", e.InvolvedObject.Name, "reason", e.Message)
	case reasonPaused:
		log.Warn("evictions are paused", "reason", e.Message)
	case reasonResumed:
		log.Info("evictions resumed", "reason", e.Message)
	}
}
