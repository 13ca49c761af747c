package status

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/health/quorum"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestChecklistShrinksAsTheClusterIsSetUp(t *testing.T) {
	node, pod := &corev1.Node{}, &corev1.Pod{}
	node.Status.Conditions = []corev1.NodeCondition{{Type: "LiveRestore", Status: corev1.ConditionFalse}}
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	pod.Spec.Containers = []corev1.Container{{Ports: []corev1.ContainerPort{{ContainerPort: 80}}}}
	in := &statusInput{nodes: []*corev1.Node{node, node, node}, pods: []*corev1.Pod{pod}}
	in.cluster.Name = "prod"
	servers := []quorum.Member{{Role: quorum.Voter, Reachable: true}}
	spec, container := &in.cluster.Spec, &pod.Spec.Containers[0]
	steps := []struct {
		item string
		do   func()
	}{
		{"backups", func() { spec.Backups = &object.BackupsSpec{} }},
		{"alerts", func() { spec.Alerts = &object.AlertsSpec{Receivers: make([]object.AlertReceiver, 1)} }},
		{"a heartbeat", func() { spec.Alerts.Heartbeat = &object.AlertHeartbeat{} }},
		{"automatic rollback", func() { spec.RollbackOnFailure = new(false) }},
		{"encryption at rest", func() { servers[0].EncryptedFor = []string{"age1"} }},
		{"three servers", func() { servers = slices.Repeat(servers, 3) }},
		{"Docker's live-restore", func() { node.Status.Conditions[0].Status = corev1.ConditionTrue }},
		{"readiness probes", func() { container.ReadinessProbe = &corev1.Probe{} }},
		{"memory limits", func() {
			container.Resources.Limits = corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("1Gi")}
		}},
	}
	for i, step := range steps {
		if got := in.checklist(servers, nil); len(got) != len(steps)-i || got[0] != step.item {
			t.Fatalf("the checklist is %q, want %d items that begin with %s", got, len(steps)-i, step.item)
		}
		step.do()
	}
	if got := in.checklist(servers, nil); got != nil {
		t.Errorf("a cluster that has everything lacks %q", got)
	}
}

func TestChecklistSpeaksOfHealthchecksForCompose(t *testing.T) {
	pod := &corev1.Pod{}
	pod.Labels = map[string]string{object.ComposeProjectLabel: "shop"}
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	pod.Spec.Containers = []corev1.Container{{Ports: []corev1.ContainerPort{{ContainerPort: 80}}}}
	in := &statusInput{pods: []*corev1.Pod{pod}}
	in.cluster.Name = "prod"
	got := in.checklist(nil, nil)
	if !slices.Contains(got, "healthchecks") || slices.Contains(got, "readiness probes") {
		t.Errorf("the checklist is %q", got)
	}
}

func TestChecklistIsShownOnlyWhileAllIsWell(t *testing.T) {
	for _, isConverged := range []bool{true, false} {
		var out strings.Builder
		s := Status{Converged: isConverged, Checklist: []string{"alerts"}}
		if err := printStatus(&out, s, time.Now()); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(out.String(), "consider alerts") != isConverged || s.isHealthy() != isConverged {
			t.Errorf("converged: %t, but the status is:\n%s", isConverged, &out)
		}
	}
}
