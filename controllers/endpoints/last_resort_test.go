package endpoints

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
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
