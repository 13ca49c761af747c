package engine

import "github.com/prometheus/client_golang/prometheus"

// Metrics holds the metrics of all controllers, labelled by the controller's name. A process needs only one.
type Metrics struct {
	duration *prometheus.HistogramVec
	depth    *prometheus.GaugeVec
	errors   *prometheus.CounterVec
}

// NewMetrics registers the metrics of all controllers. It panics if they are already registered with reg.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	label := []string{"controller"}
	m := &Metrics{
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "mainstay_reconcile_duration_seconds",
			Help:    "Time taken to reconcile one key, including the write to the store.",
			Buckets: prometheus.ExponentialBuckets(0.0001, 4, 9), // 0.1 ms … 6.5 s
		}, label),
		depth: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "mainstay_reconcile_queue_depth",
			Help: "Number of keys waiting for a worker.",
		}, label),
		errors: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mainstay_reconcile_errors_total",
			Help: "Number of failed reconciliations. Each is retried.",
		}, label),
	}
	reg.MustRegister(m.duration, m.depth, m.errors)
	return m
}
