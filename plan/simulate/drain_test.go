package simulate_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/disruption"
	"github.com/mainstay-cluster/mainstay/controllers/nodelifecycle"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
)

// planDrain returns a cluster of two nodes that runs the manifests, and the plan of a drain of n1.
func planDrain(t *testing.T, manifests ...string) (*state.Store, effect.Report) {
	t.Helper()
	const drain = "{apiVersion: v1, kind: Node, metadata: {name: n1}, " +
		"spec: {taints: [{key: repair, effect: NoExecute}]}}"
	s := clusterWith(t, nodes("n1", "n2"), manifests...)
	cluster := liveCluster()
	cluster.Controllers = append(cluster.Controllers, disruption.Controller())
	cluster.Controllers = append(cluster.Controllers, nodelifecycle.Controllers(nil, sched.PlaceSuccessors)...)
	declared := desired(t, append(manifests, drain)...)
	report, err := simulate.Run(t.Context(), s.View(), cluster, declared, simulate.Commit{})
	if err != nil {
		t.Fatal(err)
	}
	return s, report
}

func webBudget(limit string) string {
	return "{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: web, namespace: default}, " +
		"spec: {" + limit + ", selector: {matchLabels: {app: web}}}}"
}

func TestPlanSaysWhyPodsStayOnADrainedNode(t *testing.T) {
	web := deploy("web", "web:1", 4)
	const tolerant = `{apiVersion: v1, kind: Pod, metadata: {name: p, namespace: default}, spec: {nodeName: n1,
containers: [{name: main, image: p}], tolerations: [{key: repair, effect: NoExecute, tolerationSeconds: 60}]}}`
	for name, tc := range map[string]struct{ manifests, want []string }{
		"a budget that allows one eviction at a time": {manifests: []string{web, webBudget("maxUnavailable: 1")}},
		"a budget that allows none": {
			manifests: []string{web, webBudget("minAvailable: 4")},
			want: []string{
				"PodDisruptionBudget default/web blocks the drain of node n1: add replicas, or relax the budget",
			},
		},
		"a toleration that expires": {
			manifests: []string{tolerant},
			want:      []string{"Pods with tolerationSeconds leave node n1 later: this plan shows them as kept"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, report := planDrain(t, tc.manifests...)
			var got []string
			for _, note := range report.Notes {
				got = append(got, note.Message)
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("notes (-want +got):\n%s", diff)
			}
		})
	}
}

// The plan of a drain shows which Pods move, although the budget allows only one disruption at a time.
func TestPlanShowsWhereDrainedPodsGo(t *testing.T) {
	s, got := planDrain(t, deploy("web", "web:1", 4), webBudget("maxUnavailable: 1"))
	want := effect.PodReport{Kept: 2, Replaced: 2, Workloads: []effect.Workload{
		{
			Kind:      "Deployment",
			Namespace: "default",
			Name:      "web",
			Kept:      2,
			Replaced:  2,
			Nodes:     []effect.NodePodCount{{Node: "n2", Pods: 2}},
		},
	}}
	if diff := cmp.Diff(want, got.Pods, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("pods (-want +got):\n%s", diff)
	}
	if node, _ := state.Get[*corev1.Node](s.View(), state.Key{Name: "n1"}); len(node.Spec.Taints) != 0 {
		t.Error("planning the drain has tainted the real node")
	}
}
