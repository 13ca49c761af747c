package simulate_test

import (
	"strings"
	"testing"
)

func TestPlanReportsARolloutThatLacksANode(t *testing.T) {
	db := stateful("db", "db:1", 1, 0)
	s := clusterWith(t, nodes("n1"), db)
	huge := strings.Replace(db, "name: main,", "name: main, resources: {requests: {memory: 1Ti}},", 1)
	pods := runPlan(t, s, huge).Pods
	if pods.Kept != 1 || pods.Unschedulable != 1 {
		t.Fatalf("%+v, want the old Pod kept and the new one unschedulable", pods)
	}
	if reason := pods.Workloads[0].Unschedulable[0].Reason; !strings.Contains(reason, "Insufficient memory") {
		t.Errorf("the reason is %q", reason)
	}
}
