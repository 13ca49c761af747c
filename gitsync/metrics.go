package gitsync

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Metrics holds gitsync's metrics. Create it once per process.
type Metrics struct {
	activation prometheus.Histogram
	load       prometheus.Histogram
	converge   prometheus.Histogram
	revisions  *prometheus.CounterVec
	errors     *prometheus.CounterVec
	decoded    prometheus.Counter

	behindSince atomic.Pointer[time.Time] // when the branch got ahead of the cluster; nil if in sync
}

// NewMetrics registers gitsync's metrics. It panics if they are already registered with reg.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	buckets := prometheus.ExponentialBuckets(0.001, 2.5, 10)      // 1 ms … 3.8 s
	convergeBuckets := prometheus.ExponentialBuckets(0.05, 2, 14) // 50 ms … 7 min
	m := &Metrics{
		activation: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "mainstay_revision_activation_seconds",
			Help:    "Time from seeing a new head until it is active or rejected.",
			Buckets: buckets,
		}),
		load: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "mainstay_revision_load_seconds",
			Help:    "Time to read, decode and check the manifests of a commit.",
			Buckets: buckets,
		}),
		converge: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "mainstay_revision_converge_seconds",
			Help: "Time from a commit's activation to its convergence. " +
				"Commits that never converge are not counted.",
			Buckets: convergeBuckets,
		}),
		revisions: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mainstay_revisions_total",
			Help: "Commits by outcome: active, rejected, held or taken_back (rolled back).",
		}, []string{"outcome"}),
		errors: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mainstay_git_errors_total",
			Help: "Sync failures by step: look (poll), fetch, load or activate.",
		}, []string{"step"}),
		decoded: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "mainstay_git_files_decoded_total",
			Help: "Manifest files decoded, excluding cache hits.",
		}),
	}
	lag := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "mainstay_revision_lag_seconds",
		Help: "How long the branch has been at a commit that is neither active nor rejected; otherwise 0.",
	}, m.lag)
	// An alert on the increase of a counter misses the first event unless the series starts at 0.
	for _, outcome := range []string{"active", "rejected", "held", "taken_back"} {
		m.revisions.WithLabelValues(outcome)
	}
	for _, step := range []string{"look", "fetch", "load", "activate"} {
		m.errors.WithLabelValues(step)
	}
	reg.MustRegister(m.activation, m.load, m.converge, m.revisions, m.errors, m.decoded, lag)
	return m
}

func (m *Metrics) lag() float64 {
	if since := m.behindSince.Load(); since != nil {
		return time.Since(*since).Seconds()
	}
	return 0
}
