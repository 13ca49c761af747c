package simulate_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/mainstay-cluster/mainstay/controllers/daemonset"
	"github.com/mainstay-cluster/mainstay/controllers/replicaset"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
)

func TestPlanShowsDaemonSetAndReplicationControllerPods(t *testing.T) {
	cluster := liveCluster()
	cluster.Controllers = append(cluster.Controllers, daemonset.Controller(nil), replicaset.ReplicationController(nil))
	const template = "template: {metadata: {labels: {app: a, v: '1'}}, spec: {containers: [{name: c, image: 'a:1'}]}}"
	for kind, manifest := range map[string]string{
		"DaemonSet":             "apiVersion: apps/v1\nspec: {selector: {matchLabels: {app: a}}, " + template + "}",
		"ReplicationController": "apiVersion: v1\nspec: {replicas: 2, " + template + "}", // selects v, too
	} {
		manifest += "\nkind: " + kind + "\nmetadata: {name: a, namespace: default}"
		s := clusterWith(t, nodes("n1", "n2"))
		if err := simulate.ApplyAndConverge(t.Context(), s, cluster, desired(t, manifest)); err != nil {
			t.Fatal(err)
		}
		changed := desired(t, strings.ReplaceAll(manifest, "1'", "2'"))
		got, err := simulate.Run(t.Context(), s.View(), cluster, changed, simulate.Commit{})
		if err != nil || len(got.Problems) > 0 {
			t.Fatal(err, got.Problems)
		}
		want := []effect.Workload{{
			Kind:      kind,
			Namespace: "default",
			Name:      "a",
			Replaced:  2,
			Nodes:     []effect.NodePodCount{{Node: "n1", Pods: 1}, {Node: "n2", Pods: 1}},
		}}
		if diff := cmp.Diff(want, got.Pods.Workloads, cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", kind, diff)
		}
	}
}
