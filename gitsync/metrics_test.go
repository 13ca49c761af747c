package gitsync_test

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mainstay-cluster/mainstay/gitsync"
)

func TestCountersExistBeforeTheirFirstEvent(t *testing.T) {
	registry := prometheus.NewRegistry()
	gitsync.NewMetrics(registry)
	families, err := registry.Gather()
	must(t, err)
	series := map[string]int{}
	for _, family := range families {
		series[family.GetName()] = len(family.GetMetric())
	}
	if series["mainstay_git_errors_total"] != 4 || series["mainstay_revisions_total"] != 4 {
		t.Errorf("series by metric: %v, want 4 steps and 4 outcomes", series)
	}
}
