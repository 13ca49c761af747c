package simulate_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// Pods are listed under their Deployment even if it has just been deleted.
func TestPendingReportsWhatControllersHaveLeftToDo(t *testing.T) {
	s := clusterWith(t, nodes("n1"), deploy("web", "web:1", 2), deploy("db", "db:1", 1))
	statetest.Update(t, s, func(tx *state.Txn) {
		web, _ := state.Get[*appsv1.Deployment](tx, state.Key{Namespace: "default", Name: "web"})
		source, _ := state.Get[*object.Source](tx, state.Key{Namespace: "default", Name: "deployments.web"})
		tx.Delete(web)
		tx.Delete(source)
	})
	got, err := simulate.Pending(t.Context(), s.View(), liveCluster())
	if err != nil {
		t.Fatal(err)
	}
	want := effect.PodReport{Kept: 1, Deleted: 2, Workloads: []effect.Workload{
		{Kind: "Deployment", Namespace: "default", Name: "web", Deleted: 2},
	}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("pods (-want +got):\n%s", diff)
	}
}

// In a rebuilt cluster, the first commit decides which of the Pods that nodes have reported may stay.
func TestFirstCommitDeletesUndeclaredPods(t *testing.T) {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "test"}}
	found := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "old"}}
	found.Spec.NodeName = "n1"
	s := statetest.New(t, nodes("n1")[0], cluster, found)
	got := runPlan(t, s, deploy("web", "web:1", 1))
	if got.Pods.Deleted != 1 || got.Pods.Created != 1 {
		t.Errorf("pods = %+v, want one deleted and one created", got.Pods)
	}
}

// A rollout waits for nodes to pre-pull images. In a simulation, the pulls finish immediately.
func TestRolloutGetsSimulatedImagePulls(t *testing.T) {
	pulling := nodes("n1")
	node := pulling[0].(*corev1.Node)
	node.Status.Conditions = append(node.Status.Conditions, corev1.NodeCondition{
		Type:   object.PullCondition,
		Status: corev1.ConditionTrue,
	})
	s := clusterWith(t, pulling, deploy("web", "web:1", 2), job)
	got := runPlan(t, s, deploy("web", "web:2", 2), strings.Replace(job, "job:1", "job:2", 1))
	if got.Pods.Replaced != 3 {
		t.Errorf("pods = %+v, want all three replaced", got.Pods)
	}
}

// A simulation cannot know whether a broken Pod recovers, so it assumes that all bound Pods become Ready.
func TestUnreadyPodDoesNotBlockSimulation(t *testing.T) {
	s := clusterWith(t, nodes("n1"), deploy("web", "web:1", 2))
	statetest.Update(t, s, func(tx *state.Txn) {
		for pod := range state.List[*corev1.Pod](s.View(), "") {
			pod = pod.DeepCopy()
			pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionFalse}}
			tx.SetStatus(pod)
		}
	})
	if got := runPlan(t, s, deploy("web", "web:2", 2)); got.Pods.Replaced != 2 {
		t.Errorf("pods = %+v, want both replaced", got.Pods)
	}
}
