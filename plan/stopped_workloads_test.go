package plan_test

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
)

func TestStoppedWorkloadsComeFromTheStatus(t *testing.T) {
	cluster := &object.Cluster{}
	cluster.Status.UndeclaredWorkloads = 7
	cluster.Status.Conditions = []metav1.Condition{{Type: object.Recovering, Status: metav1.ConditionTrue}}
	if got := plan.StoppedWorkloads(cluster, "Clean up\n\nDelete-Objects: 12"); got != 7 {
		t.Errorf("got %d, want 7", got)
	}
}

func TestStoppedWorkloadsOfOlderServers(t *testing.T) {
	for condition, want := range map[string]int{
		"push an empty commit with this line in its message: Delete-Objects: 12": 12,
		"add \"Delete-Objects: 12\" to a commit message to stop 12 workloads.":   12,
		"Delete-Objects: 13 confirms the deletion":                               0,
		"waiting for 3 nodes": 0,
	} {
		cluster := &object.Cluster{}
		cluster.Status.Conditions = []metav1.Condition{
			{Type: object.Recovering, Status: metav1.ConditionTrue, Message: condition},
		}
		if got := plan.StoppedWorkloads(cluster, "Clean up\n\nDelete-Objects: 12"); got != want {
			t.Errorf("%q: got %d, want %d", condition, got, want)
		}
	}
}
