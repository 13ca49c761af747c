package endpoints

import (
	"net/netip"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

func TestP18ServiceKeepsItsLastEndpointsOnAnUnreachableNode(t *testing.T) {
	ready := &corev1.Pod{}
	ready.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	silent := podstatus.MarkNotReady(ready, podstatus.ReasonNodeNotReady, "", time.Time{})
	failing := podstatus.MarkNotReady(ready, "ContainersNotReady", "", time.Time{})
	for name, tc := range map[string]struct {
		pods []*corev1.Pod
		want bool // whether the first one gets connections
	}{
		"the last one":         {[]*corev1.Pod{silent, failing}, true},
		"another one is Ready": {[]*corev1.Pod{silent, ready}, false},
		"it was not Ready":     {[]*corev1.Pod{failing}, false},
	} {
		got := groupByPorts(&corev1.Service{}, tc.pods)[0].endpoints[0].Conditions
		if *got.Ready != tc.want || *got.Serving {
			t.Errorf("%s: ready %t and serving %t, want %t and false", name, *got.Ready, *got.Serving, tc.want)
		}
	}
}

// unhealthyPod returns the Pod of a Compose service that listens, and was healthy for a minute.
func unhealthyPod() *corev1.Pod {
	start := metav1.NewTime(time.Unix(1000, 0))
	failed := metav1.NewTime(start.Add(time.Minute))
	pod := &corev1.Pod{}
	pod.Labels = map[string]string{object.ComposeProjectLabel: "shop"}
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: start}}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{State: running}}
	pod.Status.Conditions = []corev1.PodCondition{
		{Type: corev1.PodReady, Status: corev1.ConditionFalse, LastTransitionTime: failed},
		listening.Condition([]netip.AddrPort{netip.MustParseAddrPort("0.0.0.0:80")}, start.Time),
	}
	return pod
}

func TestP18ComposeServiceKeepsItsLastListeningContainer(t *testing.T) {
	healthy := unhealthyPod()
	healthy.Status.Conditions[0].Status = corev1.ConditionTrue
	waiting := healthy.DeepCopy()
	waiting.Annotations = map[string]string{podcontrol.StageAnnotation: string(podcontrol.StageReady)}
	for name, tc := range map[string]struct {
		change func(*corev1.Pod)
		others []*corev1.Pod
		want   bool
	}{
		"the last one":           {change: func(*corev1.Pod) {}, want: true},
		"another one is healthy": {change: func(*corev1.Pod) {}, others: []*corev1.Pod{healthy}},
		"its successor waits":    {change: func(*corev1.Pod) {}, others: []*corev1.Pod{waiting}, want: true},
		"of a manifest":          {change: func(p *corev1.Pod) { p.Labels = nil }},
		"it is stopping":         {change: func(p *corev1.Pod) { p.DeletionTimestamp = &metav1.Time{} }},
		"it is paused": {change: func(p *corev1.Pod) {
			p.Status.Conditions[0].Reason = provision.StoppedForCopy
		}},
		"it does not listen": {change: func(p *corev1.Pod) {
			p.Status.Conditions[1] = listening.Condition(nil, time.Time{})
		}},
		"it was never healthy": {change: func(p *corev1.Pod) {
			p.Status.Conditions[0].LastTransitionTime = p.Status.ContainerStatuses[0].State.Running.StartedAt
		}},
	} {
		pod := unhealthyPod()
		tc.change(pod)
		got := groupByPorts(&corev1.Service{}, append([]*corev1.Pod{pod}, tc.others...))[0].endpoints[0].Conditions
		if *got.Ready != tc.want || *got.Serving {
			t.Errorf("%s: ready %t and serving %t, want %t and false", name, *got.Ready, *got.Serving, tc.want)
		}
	}
}
