package server

import (
	"os"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

const webAutoscaler = `apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  minReplicas: 2
  maxReplicas: 9
  metrics: [{type: Resource, resource: {name: cpu, target: {type: AverageValue, averageValue: 100m}}}]
`

func TestRebuildKeepsAutoscaledReplicas(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{
		"web.yaml":   strings.Replace(web, "  replicas: 3\n", "", 1),
		"scale.yaml": webAutoscaler,
	})
	running, stop := s.startUp(t)
	until(t, running, "minReplicas Pods run", servertest.Converged(2))
	key := state.Key{Namespace: "default", Name: "web"}
	statetest.Update(t, running.store, func(tx *state.Txn) { // as the autoscaler does under load
		d, _ := state.Get[*appsv1.Deployment](tx, key)
		tx.Update(object.WithReplicas(d, 5))
	})
	fiveRun := func(r state.Reader) bool {
		d, ok := state.Get[*appsv1.Deployment](r, key)
		return ok && d.Status.AvailableReplicas == 5
	}
	until(t, running, "5 Pods run", fiveRun)
	before, calls := servertest.UIDs(running.store.View()), len(s.containerCalls())
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(s.data); err != nil {
		t.Fatal(err)
	}
	running, _ = s.startUp(t)
	until(t, running, "the commit has converged", func(r state.Reader) bool {
		return servertest.Converged(2)(r) || servertest.Converged(5)(r)
	})
	after := servertest.UIDs(running.store.View())
	if !slices.Equal(after, before) || len(s.containerCalls()) != calls {
		t.Errorf("Pods %v became %v, by the calls %v", before, after, s.containerCalls()[calls:])
	}
}
