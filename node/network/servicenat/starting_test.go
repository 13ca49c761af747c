package servicenat

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

func TestEndpointThatDoesNotListenYetIsTheLastResort(t *testing.T) {
	for isOldReady, want := range map[bool]string{true: "[10.0.0.1:80]", false: "[10.0.0.2:80]"} {
		s := &discoveryv1.EndpointSlice{
			AddressType: discoveryv1.AddressTypeIPv4,
			Ports:       []discoveryv1.EndpointPort{{Port: new(int32(80))}},
			Endpoints: []discoveryv1.Endpoint{
				{Addresses: []string{"10.0.0.1"}, Conditions: discoveryv1.EndpointConditions{Ready: &isOldReady}},
				{Addresses: []string{"10.0.0.2"}},
			},
		}
		s.Annotations = map[string]string{traffic.StartingAnnotation: "10.0.0.2"}
		all := endpointsOf(&corev1.ServicePort{}, []*discoveryv1.EndpointSlice{s}, "n1")
		if got := fmt.Sprint(usableEndpoints(all)); got != want {
			t.Errorf("the old endpoint is ready: %t; got %s, want %s", isOldReady, got, want)
		}
	}
}
