package simulate_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestPlanListsUnpulledImages(t *testing.T) {
	objects := nodes("n1", "n2")
	for _, obj := range objects {
		if node, ok := obj.(*corev1.Node); ok {
			pulls := corev1.NodeCondition{Type: object.PullCondition, Status: corev1.ConditionTrue}
			node.Status.Conditions = append(node.Status.Conditions, pulls)
		}
	}
	objects[0].(*corev1.Node).Status.Images = []corev1.ContainerImage{{Names: []string{"web:2"}}}
	s := clusterWith(t, objects, deploy("web", "web:1", 2))
	if got := runPlan(t, s, deploy("web", "web:2", 2)).UnpulledImages; len(got) > 0 {
		t.Errorf("a node has the image, but the plan names %v", got)
	}
	if diff := cmp.Diff([]string{"web:3"}, runPlan(t, s, deploy("web", "web:3", 2)).UnpulledImages); diff != "" {
		t.Errorf("images (-want +got):\n%s", diff)
	}
}

func TestPlanListsNewlyBlockingBudgets(t *testing.T) {
	const budget = "{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: web, namespace: default}, " +
		"spec: {minAvailable: 2, selector: {matchLabels: {app: web}}}}"
	s := clusterWith(t, nodes("n1", "n2"), deploy("web", "web:1", 3), budget)
	if got := runPlan(t, s, deploy("web", "web:2", 3), budget).BlockedBudgets; len(got) > 0 {
		t.Errorf("an eviction stays possible, but the plan names %v", got)
	}
	got := runPlan(t, s, deploy("web", "web:1", 2), budget).BlockedBudgets
	if diff := cmp.Diff([]string{"default/web"}, got); diff != "" {
		t.Errorf("budgets (-want +got):\n%s", diff)
	}
	applyAndConverge(t, s, deploy("web", "web:1", 2), budget)
	if got := runPlan(t, s, deploy("web", "web:2", 2), budget).BlockedBudgets; len(got) > 0 {
		t.Errorf("it allowed no eviction before either, but the plan names %v", got)
	}
}

func TestPlanNotesAConfigMapThatNoContainerStartsWith(t *testing.T) {
	const reference = "envFrom: [{configMapRef: {name: settings}}], "
	web := strings.Replace(deploy("web", "web:1", 1), "image:", reference+"image:", 1)
	settings := func(value string) string {
		return "{apiVersion: v1, kind: ConfigMap, metadata: {name: settings, namespace: default}, " +
			"data: {A: " + value + "}}"
	}
	s := clusterWith(t, nodes("n1"), web, settings("old"))
	notes := fmt.Sprint(runPlan(t, s, web, settings("new")).Notes)
	if !strings.Contains(notes, "no container starts with the changed ConfigMap settings") {
		t.Errorf("the notes are %s", notes)
	}
}
