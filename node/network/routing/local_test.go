package routing

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/wakeup"
)

func TestP5NodeKeepsItsLastResortWithoutServers(t *testing.T) {
	healthy := func(uid types.UID) discoveryv1.Endpoint {
		return discoveryv1.Endpoint{
			TargetRef:  &corev1.ObjectReference{UID: uid},
			Conditions: discoveryv1.EndpointConditions{Ready: new(true), Serving: new(true)},
		}
	}
	for name, tc := range map[string]struct {
		pod    LocalPod
		others []discoveryv1.Endpoint
		want   bool
	}{
		"the last one":           {pod: LocalPod{IsLastResort: true}, want: true},
		"another one is healthy": {pod: LocalPod{IsLastResort: true}, others: []discoveryv1.Endpoint{healthy("far")}},
		"no last resort":         {},
	} {
		pods := newLocalPods(wakeup.New())
		pods.pods["local"] = tc.pod
		received := &discoveryv1.EndpointSlice{Endpoints: []discoveryv1.Endpoint{healthy("local")}}
		byName := map[string]*discoveryv1.EndpointSlice{
			"a": pods.overrideEndpoints(received),
			"b": {Endpoints: tc.others},
		}
		pods.keepLastResorts(byName)
		if got := byName["a"].Endpoints[0].Conditions; *got.Ready != tc.want || *got.Serving {
			t.Errorf("%s: ready %t and serving %t, want %t and false", name, *got.Ready, *got.Serving, tc.want)
		}
	}
}
