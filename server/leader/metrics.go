package leader

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/nodelifecycle"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/sched/nodepool/operator"
)

// Metrics are created once per process, because the leader's loops start again in each term.
type Metrics struct {
	git    *gitsync.Metrics
	sched  *sched.Metrics
	engine *engine.Metrics
	nodes  *nodelifecycle.Metrics
	pools  *operator.Metrics
}

// NewMetrics registers the metrics of the leader's loops.
func NewMetrics(registry *prometheus.Registry) Metrics {
	return Metrics{
		git:    gitsync.NewMetrics(registry),
		sched:  sched.NewMetrics(registry),
		engine: engine.NewMetrics(registry),
		nodes:  nodelifecycle.NewMetrics(registry),
		pools:  operator.NewMetrics(registry),
	}
}
