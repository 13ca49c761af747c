package routing

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/wakeup"
)

func TestP5NodeKeepsItsLastResort(t *testing.T) {
	healthy := discoveryv1.EndpointConditions{Ready: new(true), Serving: new(true)}
	chosen := discoveryv1.EndpointConditions{Ready: new(true), Serving: new(false)}
	unhealthy := discoveryv1.EndpointConditions{Ready: new(false), Serving: new(false)}
	standby := discoveryv1.EndpointConditions{Ready: new(false), Serving: new(true), Terminating: new(true)}
	sliceOf := func(uid types.UID, c discoveryv1.EndpointConditions) *discoveryv1.EndpointSlice {
		e := discoveryv1.Endpoint{TargetRef: &corev1.ObjectReference{UID: uid}, Conditions: c}
		return &discoveryv1.EndpointSlice{Endpoints: []discoveryv1.Endpoint{e}}
	}
	lastResort := LocalPod{IsLastResort: true}
	for name, tc := range map[string]struct {
		pod        LocalPod
		own, other discoveryv1.EndpointConditions // as servers have sent them
		want       bool
	}{
		"servers do not know yet":  {lastResort, healthy, unhealthy, true},
		"servers have chosen it":   {lastResort, chosen, standby, true},
		"another one is healthy":   {lastResort, healthy, healthy, false},
		"the old one is healthy":   {lastResort, unhealthy, standby, false},
		"it has stopped listening": {LocalPod{}, chosen, unhealthy, false},
	} {
		pods := newLocalPods(wakeup.New())
		pods.pods["own"] = tc.pod
		own, other := sliceOf("own", tc.own), sliceOf("other", tc.other)
		corrected := map[string]*discoveryv1.EndpointSlice{"a": pods.overrideEndpoints(own), "b": other}
		pods.keepLastResorts(map[string]*discoveryv1.EndpointSlice{"a": own, "b": other}, corrected)
		if got := corrected["a"].Endpoints[0].Conditions; *got.Ready != tc.want || *got.Serving {
			t.Errorf("%s: ready %t and serving %t, want %t and false", name, *got.Ready, *got.Serving, tc.want)
		}
	}
}
