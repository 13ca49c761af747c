package simulate_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state"
)

const urgentClass = "{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: urgent}, value: 1000}"

// withPodSpec adds fields to the Pod spec of a manifest.
func withPodSpec(manifest, fields string) string {
	return strings.Replace(manifest, "spec: {containers:", "spec: {"+fields+", containers:", 1)
}

func TestPlanListsPreemptedPods(t *testing.T) {
	batch, api := deploy("batch", "batch:1", 4), withPodSpec(deploy("api", "api:1", 2), "priorityClassName: urgent")
	s := clusterWith(t, nodes("n1"), urgentClass, batch)
	before := s.View()
	got := runPlan(t, s, urgentClass, batch, api).Pods

	applyAndConverge(t, s, urgentClass, batch, api)
	var want []effect.Preemption
	for pod := range state.List[*corev1.Pod](before, "") {
		if _, kept := state.Get[*corev1.Pod](s.View(), state.KeyOf(pod)); !kept {
			by := effect.Preemptor{Kind: "Deployment", Namespace: "default", Name: "api"}
			want = append(want, effect.Preemption{Namespace: "default", Pod: pod.Name, Node: "n1", By: by})
		}
	}
	if diff := cmp.Diff(want, got.Preempted); diff != "" || len(want) != 2 {
		t.Errorf("%d Pods were preempted, want 2; plan (-want +got):\n%s", len(want), diff)
	}
	if got.Created != 2 || got.Unschedulable != 2 {
		t.Errorf("%d Pods are new and %d fit nowhere, want 2 of api and 2 of batch", got.Created, got.Unschedulable)
	}
}

func TestCriticalPodPreemptsLowestPriority(t *testing.T) {
	full := []string{
		urgentClass,
		deploy("batch", "batch:1", 1),
		withPodSpec(deploy("api", "api:1", 3), "priorityClassName: urgent"),
	}
	s := clusterWith(t, nodes("n1"), full...)
	got := runPlan(t, s, append(full, withPodSpec(job, "priorityClassName: system-cluster-critical"))...).Pods.Preempted
	if len(got) != 1 || !strings.HasPrefix(got[0].Pod, "batch-") || got[0].By.Name != "job" {
		t.Errorf("preempted = %+v, want the Pod of batch, for job", got)
	}
}

func TestSchedulingGatesAreRemovedByCommit(t *testing.T) {
	const gates = "schedulingGates: [{name: example.com/approval}]"
	web, db := deploy("web", "web:1", 2), stateful("db", "db:1", 1, 0)
	gated := []string{withPodSpec(web, gates), withPodSpec(db, gates), withPodSpec(job, gates)}
	s := clusterWith(t, nodes("n1"))
	if got := runPlan(t, s, gated...).Pods; got.Created != 4 || got.Unschedulable != 0 || got.Workloads[0].Gated != 2 {
		t.Errorf("plan = %+v, want 4 new Pods that are gated", got)
	}
	applyAndConverge(t, s, gated...)
	key := state.Key{Namespace: "default", Name: "job"}
	before, _ := state.Get[*corev1.Pod](s.View(), key)
	const why = "SchedulingGated: waiting for a commit to remove its scheduling gates: example.com/approval"
	if got := podproblem.DiagnosePod(before).Summary(); got != why {
		t.Errorf("wait and status would say %q, want %q", got, why)
	}
	applyAndConverge(t, s, web, db, job)
	for pod := range state.List[*corev1.Pod](s.View(), "") {
		if pod.Spec.NodeName != "n1" {
			t.Errorf("%s has no node: %+v", pod.Name, pod.Status.Conditions)
		}
	}
	if after, _ := state.Get[*corev1.Pod](s.View(), key); after.UID != before.UID {
		t.Error("the declared Pod was replaced instead of updated")
	}
}
