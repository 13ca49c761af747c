package revision

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/verdict"
)

func TestRollbackSkipsInterruptedJobWhateverItsMessage(t *testing.T) {
	cluster := &object.Cluster{ObjectMeta: named("", "home"), Status: object.ClusterStatus{Level: object.Level}}
	s := statetest.New(t, cluster)
	statetest.Put(t, s, &object.LastGood{ObjectMeta: named("default", "any")})
	view := s.View()
	for name, spec := range map[string]object.JobResultSpec{
		"reworded":                   {Failure: "the cluster stopped Pod a: node n1 is lost", Interrupted: true},
		"stored by an older version": {Failure: "it was interrupted: Pod a: node n1 is lost"},
	} {
		result := &object.JobResult{ObjectMeta: named("default", "migrate.run"), Spec: spec}
		if whyIrreversible(view, result) == "" {
			t.Errorf("%s: the rollback is not skipped", name)
		}
		if got := jobFailure(view, state.Key{Name: "migrate"}, result); !strings.HasSuffix(got, spec.Failure) {
			t.Errorf("%s: the message is %q", name, got)
		}
	}
}

func TestRevisionReportsHeldWorkloadWhateverItsMessage(t *testing.T) {
	order, err := json.Marshal(object.Order{Before: []string{"Deployment/web"}})
	if err != nil {
		t.Fatal(err)
	}
	job := &object.Source{ObjectMeta: named("default", "jobs.migrate")}
	job.Annotations = map[string]string{
		object.RunAnnotation: "run",
		"mainstay.dev/order": string(order),
	}
	job.Spec = object.SourceSpec{APIVersion: "batch/v1", Kind: "Job", Name: "migrate"}
	d := &appsv1.Deployment{ObjectMeta: named("default", "web")}
	d.Status.Conditions = []appsv1.DeploymentCondition{
		{Type: appsv1.DeploymentProgressing, Reason: object.ReasonHeld, Message: "reworded"},
	}
	d.Status.ObservedGeneration = 1
	if pending := checkWorkload(statetest.New(t, job, d).View(), d, time.Time{}); pending.State != verdict.Held {
		t.Errorf("not held: %s", pending.Text())
	}
}
