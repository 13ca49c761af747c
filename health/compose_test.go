package health

import (
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func composeLabels() map[string]string {
	return map[string]string{object.ComposeProjectLabel: "shop", object.ComposeServiceLabel: "my_api"}
}

func TestComposeServiceIsNamedAsInItsFile(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		d := &appsv1.Deployment{ObjectMeta: inShop("my-api")}
		d.Labels, d.Spec.Replicas = composeLabels(), new(int32(1))
		s.create(d)
		s.expect(Progressing, "service shop/my_api is rolling out")
	})
}

func TestComposeRemediesNameKeys(t *testing.T) {
	pod := &corev1.Pod{ObjectMeta: inShop("my-api-0")}
	pod.Labels, pod.Spec.NodeName = composeLabels(), "n1"
	pod.Spec.Containers = []corev1.Container{{Name: "app"}}
	pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("1Mi")}
	podIsNotReady(pod)
	view, later := statetest.New(t).View(), time.Now().Add(time.Hour)
	got := JudgePod(view, pod, later).Steps[0]
	if got.Text != "a replica of my_api does not pass its healthcheck" || got.Command != "mainstay logs shop/app" {
		t.Errorf("not ready: %+v", got)
	}
	podIsCrashing(pod)
	pod.Status.ContainerStatuses[0].LastTerminationState.Terminated.Reason = "OOMKilled"
	const want = "a replica of my_api keeps crashing: container app ran out of memory; " +
		"raise its mem_limit or deploy.resources.limits.memory"
	if got := JudgePod(view, pod, time.Now()).Steps[0].Text; got != want {
		t.Errorf("out of memory: %s", got)
	}
}

// Only Compose's own containers keep a site up while its Pods wait (P15).
func TestTakeoverIsDownUnlessComposeServes(t *testing.T) {
	for status, want := range map[corev1.ConditionStatus]State{"True": Progressing, "False": Down} {
		pod := &corev1.Pod{ObjectMeta: inShop("my-api-0")}
		pod.Labels, pod.Spec.NodeName = composeLabels(), "n1"
		waiting := &corev1.ContainerStateWaiting{Reason: dockeropts.WaitingForTakeover}
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Waiting: waiting}}}
		pod.Status.Conditions = []corev1.PodCondition{{Type: dockeropts.ServedByCompose, Status: status}}
		if got := JudgePod(statetest.New(t).View(), pod, time.Now().Add(time.Hour)).State; got != want {
			t.Errorf("served by Compose is %s: %s, want %s", status, got, want)
		}
	}
}

func TestFullComposeVolumeNamesItsKey(t *testing.T) {
	f := newClaimFixture()
	f.claim.Labels = map[string]string{object.ComposeProjectLabel: "shop", dockeropts.ComposeVolumeLabel: "db_data"}
	check := JudgeVolumeUsage(f.view(t), f.claim, usage.Volume{Bytes: spaceWith(0, 1<<30)}, Check{}, f.now)
	const want = "volume shop/db_data is full → raise its x-mainstay.size above 1Gi in shop/db.yaml:12"
	if got := summarizeCheck(check, nil); !strings.Contains(got, want) {
		t.Error(got)
	}
}

func TestHealthCheckMayFailAsOftenAsItsRetriesAllow(t *testing.T) {
	pod := &corev1.Pod{ObjectMeta: inShop("my-api-0")}
	pod.Annotations = map[string]string{}
	options := dockeropts.ContainerOptions{HealthCheck: &dockeropts.HealthCheck{StartPeriodSeconds: 60}}
	options.Annotate(pod.Annotations, "app")
	c := &corev1.Container{Name: "app", ReadinessProbe: &corev1.Probe{PeriodSeconds: 30, FailureThreshold: 10}}
	if got := secondsToStart(pod, c); got != 360 {
		t.Errorf("it has %d seconds, want 360", got)
	}
}
