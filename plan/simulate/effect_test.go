package simulate_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
	"github.com/mainstay-cluster/mainstay/state"
)

func effectOn(t *testing.T, s *state.Store, manifests ...string) effect.PodReport {
	t.Helper()
	wanted := desired(t, manifests...)
	p, problems := plan.Compute(wanted, liveCluster().Rules, s.View())
	report, err := simulate.Effect(s.View(), liveCluster, wanted, &p, nil)(t.Context())
	if err != nil || len(problems) > 0 {
		t.Fatal(err, problems)
	}
	return report.Pods
}

func TestEffectMatchesPlan(t *testing.T) {
	s := clusterWith(t, nodes("a", "b"), deploy("web", "web:1", 2), deploy("old", "old:1", 1))
	next := []string{deploy("web", "web:2", 2), deploy("new", "new:1", 3)}
	got := effectOn(t, s, next...)
	if diff := cmp.Diff(runPlan(t, s, next...).Pods, got); diff != "" || len(got.Workloads) != 3 {
		t.Errorf("%d workloads (-plan +effect):\n%s", len(got.Workloads), diff)
	}
}

func TestEffectSkipsHugeCommit(t *testing.T) {
	got := effectOn(t, clusterWith(t, nodes("a")), deploy("web", "web:1", 2001))
	if len(got.Workloads) > 0 || !strings.Contains(got.Unfinished, "more than 2000 objects and Pods") {
		t.Errorf("got %+v", got)
	}
}
