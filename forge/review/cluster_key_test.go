package review_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func TestReviewPointsOutRemovalOfClusterKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(t, map[string]string{"web.yaml": web("web:1")})
		statetest.Update(t, s.store, func(tx *state.Txn) {
			cluster := tables.Cluster(tx).DeepCopy()
			cluster.Status.ClusterKey = "0123"
			tx.SetStatus(cluster)
		})
		defer s.startAndPoll()()
		const line = "Replace-Cluster-Key: 0123 (cluster home@main)"
		pushed := s.pushPull("refs/pull/2/head", "web.yaml", web("web:2"))
		s.awaitPolls()
		if got := s.forge.Recorded().Comments[2]; !strings.Contains(got, "removes the cluster key") {
			t.Errorf("without confirmation:\n%s", got)
		}
		confirmed := s.git("commit-tree", "-p", pushed, "-m", line, pushed+"^{tree}")
		s.git("update-ref", "refs/pull/2/head", confirmed)
		s.awaitPolls()
		got := s.forge.Recorded().Comments[2]
		if strings.Contains(got, "removes the cluster key") || !strings.Contains(got, "- `"+line+"`") {
			t.Errorf("with confirmation:\n%s", got)
		}
	})
}
