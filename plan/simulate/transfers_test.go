package simulate_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
	"github.com/mainstay-cluster/mainstay/server/leader"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const (
	dataClaim = "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data, namespace: default}, " +
		"spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 2Gi}}}}"
	drainedNode = "{apiVersion: v1, kind: Node, metadata: {name: n1}, spec: {taints: [{key: old, effect: NoExecute}]}}"
)

var database = strings.Replace(stateful("db", "db:1", 1, 0), "spec: {containers:",
	"spec: {volumes: [{name: v, persistentVolumeClaim: {claimName: data}}], containers:", 1)

// clusterThatTransfers is like clusterWith, with all controllers and with agents that run VolumeTasks.
func clusterThatTransfers(t *testing.T, objects []object.Object, manifests ...string) *state.Store {
	t.Helper()
	for _, o := range objects {
		if node, ok := o.(*corev1.Node); ok {
			node.Status.DeclaredFeatures = []string{object.FeatureRestic, object.FeatureVolumeTasks}
		}
	}
	s := statetest.New(t, objects...)
	err := simulate.ApplyAndConverge(t.Context(), s, leader.SimulationConfig(), desired(t, manifests...))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func dataVolume(s *state.Store) string {
	claim, _ := state.Get[*corev1.PersistentVolumeClaim](s.View(), state.Key{Namespace: "default", Name: "data"})
	return claim.Spec.VolumeName
}

func mustTransfer(t *testing.T, report effect.Report, err error, want ...string) {
	t.Helper()
	if err != nil || len(report.Problems) > 0 || report.Pods.Unfinished != "" {
		t.Fatal(err, report.Problems, report.Pods.Unfinished)
	}
	var got []string
	for _, transfer := range report.Transfers {
		got = append(got, transfer.Name()+" "+transfer.Describe())
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("transfers (-want +got):\n%s", diff)
	}
	if len(report.Volumes) > 0 {
		t.Errorf("volumes lose their claim: %+v", report.Volumes)
	}
}

func TestPlanShowsMoves(t *testing.T) {
	const moves = "default/data moves from node n1 to node n2 "
	const stays = "default/data cannot move from node n1 (up to 2Gi): "
	pinned := strings.Replace(dataClaim, "default}", `default, annotations: {mainstay.dev/move: "false"}}`, 1)
	for name, tc := range map[string]struct {
		nodes         []string
		claim         string
		used          usage.Volume
		want          string
		unschedulable int
	}{
		"a measured volume": {
			nodes: []string{"n1", "n2"}, claim: dataClaim, want: moves + "(1.5 GiB)",
			used: usage.Volume{Bytes: usage.Space{Used: 3 << 29}},
		},
		"a volume that shares its file system": {
			nodes: []string{"n1", "n2"}, claim: dataClaim, want: moves + "(up to 2Gi)",
			used: usage.Volume{Bytes: usage.Space{Used: 1 << 40}, Shared: true},
		},
		"a pinned volume": {
			nodes: []string{"n1", "n2"}, claim: pinned, unschedulable: 1, used: usage.Volume{Shared: true},
			want: stays + `the claim has the annotation mainstay.dev/move: "false"`,
		},
		"no other node": {
			nodes: []string{"n1"}, claim: dataClaim, unschedulable: 1, used: usage.Volume{Shared: true},
			want: stays + "no node fits: 0/1 nodes are available: 1 node(s) had untolerated taint(s).",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := clusterThatTransfers(t, nodes(tc.nodes...), tc.claim, database)
			table := &usage.Table{}
			tc.used.Name = dataVolume(s)
			table.Put(&usage.Report{Node: "n1", Volumes: []usage.Volume{tc.used}})
			declared := desired(t, tc.claim, database, drainedNode)
			cluster := leader.MeasuredSimulation(table)
			got, err := simulate.Run(t.Context(), s.View(), cluster, declared, simulate.Commit{})
			mustTransfer(t, got, err, tc.want)
			if got.Pods.Replaced != 1 || got.Pods.Unschedulable != tc.unschedulable {
				t.Errorf("Pods: %+v", got.Pods)
			}
		})
	}
}

// In a cluster with backups, each new claim first looks for one. That is no news, and its Pod is placed as before.
func TestNewClaimThatLooksForBackupIsPlacedAndNotReported(t *testing.T) {
	backups := "{apiVersion: " + object.GroupVersion.String() +
		", kind: Cluster, metadata: {name: test}, spec: {backups: {repository: /backups}}}"
	objects := nodes("n1")
	kube.Default(objects[1])
	s := clusterThatTransfers(t, objects, backups)
	cluster, declared := leader.SimulationConfig(), desired(t, backups, dataClaim, database)
	got, err := simulate.Run(t.Context(), s.View(), cluster, declared, simulate.Commit{})
	mustTransfer(t, got, err)
	if got.Pods.Created != 1 || got.Pods.Unschedulable != 0 {
		t.Errorf("Pods: %+v", got.Pods)
	}
	synctest.Test(t, func(t *testing.T) { // so that the forecast's time limit does not depend on speed
		p, _ := plan.Compute(declared, cluster.Rules, s.View())
		forecast := simulate.Forecaster(s.View(), cluster, declared, &p)(t.Context())
		if len(forecast.Bindings) != 1 || len(forecast.Unplaced) != 0 {
			t.Errorf("the forecast binds %d Pods, and leaves %d", len(forecast.Bindings), len(forecast.Unplaced))
		}
	})
}
