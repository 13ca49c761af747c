package object_test

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestCommonMessageOmitsTheTemplate(t *testing.T) {
	for name, p := range map[string]object.Problem{
		"none":         {Message: "is required"},
		"field":        object.Problem{Message: "is required"}.InTemplate("my chart/templates/a.yaml:3"),
		"older server": {Message: "is required (in web/templates/a.yaml:3)"},
	} {
		if got := p.CommonMessage(); got != "is required" {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

func TestRolloutNamesAwaitedImages(t *testing.T) {
	const missing = "image web:2 is not yet on node n1"
	for name, conditions := range map[string][]appsv1.DeploymentCondition{
		"condition": {
			{Type: appsv1.DeploymentProgressing, Message: "any"},
			{Type: object.AwaitingImages, Message: missing},
		},
		"older server": {{Type: appsv1.DeploymentProgressing, Message: "Old Pods keep running: " + missing}},
	} {
		d := &appsv1.Deployment{Status: appsv1.DeploymentStatus{Conditions: conditions}}
		if got := object.KindOf(d).Workload.Rollout(d).WaitingFor; got != missing {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
