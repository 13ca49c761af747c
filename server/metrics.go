package server

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	apimeta "k8s.io/apimachinery/pkg/api/meta"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// newRegistry returns a registry with the metrics of this process and its store.
func newRegistry(store *state.Store) *prometheus.Registry {
	registry := prometheus.NewRegistry()
	process := collectors.NewProcessCollector(collectors.ProcessCollectorOpts{})
	registry.MustRegister(storeCollector{store}, collectors.NewGoCollector(), process)
	return registry
}

// storeCollector reads the store's newest snapshot on each scrape.
type storeCollector struct{ store *state.Store }

var (
	storeVersion = prometheus.NewDesc("mainstay_store_version",
		"Total number of changes to the store, which is the latest resourceVersion.", nil, nil)
	storeObjects = prometheus.NewDesc("mainstay_store_objects",
		"Number of objects in the store, by kind.", []string{"kind"}, nil)
	storePaused = prometheus.NewDesc("mainstay_evictions_paused",
		"1 while evictions are paused because too many nodes are NotReady.", nil, nil)
	storeQueue = prometheus.NewDesc("mainstay_store_queue_length",
		"Number of transactions waiting for the next Raft log entry.", nil, nil)
)

// Describe implements prometheus.Collector.
func (c storeCollector) Describe(out chan<- *prometheus.Desc) { prometheus.DescribeByCollect(c, out) }

// Collect implements prometheus.Collector.
func (c storeCollector) Collect(out chan<- prometheus.Metric) {
	snap := c.store.View()
	out <- prometheus.MustNewConstMetric(storeVersion, prometheus.CounterValue, float64(snap.Version))
	out <- prometheus.MustNewConstMetric(storeQueue, prometheus.GaugeValue, float64(c.store.QueueLen()))
	paused := 0.0
	cluster := tables.Cluster(snap)
	if cluster != nil && apimeta.IsStatusConditionTrue(cluster.Status.Conditions, object.EvictionsPaused) {
		paused = 1
	}
	out <- prometheus.MustNewConstMetric(storePaused, prometheus.GaugeValue, paused)
	for _, kind := range object.Kinds() {
		n := float64(state.LenKind(snap, kind))
		out <- prometheus.MustNewConstMetric(storeObjects, prometheus.GaugeValue, n, kind.Kind)
	}
}
