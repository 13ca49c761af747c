package servicenat

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
)

func hinted(node, zone string) func(*discoveryv1.Endpoint) {
	return func(e *discoveryv1.Endpoint) {
		e.Hints = &discoveryv1.EndpointHints{ForZones: []discoveryv1.ForZone{{Name: zone}}}
		if node != "" {
			e.Hints.ForNodes = []discoveryv1.ForNode{{Name: node}}
		}
	}
}

func TestHintsPreferNodeThenZone(t *testing.T) {
	type endpoints = []discoveryv1.Endpoint
	here := ep("10.0.0.1", hinted("n1", "a"))
	inZone := ep("10.0.0.1", hinted("", "a"))
	near := ep("10.0.0.2", onOtherNode, hinted("n2", "a"))
	far := ep("10.0.0.3", onOtherNode, hinted("n3", "b"))
	for name, tc := range map[string]struct {
		endpoints endpoints
		zone      string
		want      string
	}{
		"same node":       {endpoints{here, near, far}, "a", "[10.0.0.1:8080]"},
		"same zone":       {endpoints{near, far}, "a", "[10.0.0.2:8080]"},
		"none is close":   {endpoints{near, far}, "c", "[10.0.0.2:8080 10.0.0.3:8080]"},
		"in no zone":      {endpoints{near, far}, "", "[10.0.0.2:8080 10.0.0.3:8080]"},
		"close, unready":  {endpoints{ep("10.0.0.1", hinted("n1", "a"), unready), far}, "a", "[10.0.0.3:8080]"},
		"only zone hints": {endpoints{inZone, near, far}, "a", "[10.0.0.1:8080 10.0.0.2:8080]"},
		"one has no hint": {endpoints{here, ep("10.0.0.4", onOtherNode)}, "a", "[10.0.0.1:8080 10.0.0.4:8080]"},
	} {
		svc := service(corev1.ProtocolTCP, nodePort)
		slices := []*discoveryv1.EndpointSlice{sliceOf(svc, tc.endpoints...)}
		for _, r := range routesInZone(svc, slices, "n1", tc.zone) {
			if got := fmt.Sprint(r.endpoints); r.protocol != "" && got != tc.want {
				t.Errorf("%s: %s leads to %s, want %s", name, r.key(), got, tc.want)
			}
		}
	}
}
