package operator

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// Metrics holds the metrics of node pools. A process needs only one.
type Metrics struct {
	machines *prometheus.GaugeVec
	calls    *prometheus.CounterVec
}

// NewMetrics registers the metrics of node pools.
func NewMetrics(registry prometheus.Registerer) *Metrics {
	m := &Metrics{
		machines: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "mainstay_node_pool_machines",
			Help: "Machines of a node pool, by phase. Only the leader reports them.",
		}, []string{"pool", "phase"}),
		calls: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mainstay_node_provider_calls_total",
			Help: "Calls of the node provider, by verb (create, delete or list) and result (success or error).",
		}, []string{"verb", "result"}),
	}
	registry.MustRegister(m.machines, m.calls)
	return m
}

// Reset removes the numbers of machines at the end of a term.
func (m *Metrics) Reset() { m.machines.Reset() }

// count sets the numbers of machines. It returns the series that it has set, and deletes the others of last.
func (m *Metrics) count(r state.Reader, last map[series]int) map[series]int {
	counts := map[series]int{}
	for pool := range state.List[*object.NodePool](r, "") {
		counts[series{pool.Name, object.MachineRunning}] = 0
	}
	for machine := range state.List[*object.Machine](r, "") {
		counts[series{machine.Spec.Pool, machine.Status.Phase}]++
	}
	for s, n := range counts {
		m.machines.WithLabelValues(s.pool, string(s.phase)).Set(float64(n))
	}
	for s := range last {
		if _, isSet := counts[s]; !isSet {
			m.machines.DeleteLabelValues(s.pool, string(s.phase))
		}
	}
	return counts
}

type series struct {
	pool  string
	phase object.MachinePhase
}
