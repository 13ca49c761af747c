package servicenat

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"
)

// formatRoutes returns a line for each route: frontend, source and endpoints, then the same for clients inside the
// cluster.
func formatRoutes(routes []route) []string {
	lines := []string{}
	for _, r := range routes {
		if r.protocol == "" {
			continue
		}
		line := fmt.Sprint(r.key(), " ", r.source, " ", r.endpoints)
		if r.inside != nil {
			line += fmt.Sprint(" inside ", r.inside.source, " ", r.inside.endpoints)
		}
		if r.noEndpointAction != "" {
			line += " " + r.noEndpointAction
		}
		if r.affinity > 0 {
			line += fmt.Sprint(" for ", r.affinity)
		}
		lines = append(lines, line)
	}
	return lines
}

func TestRoutesFollowServiceSpec(t *testing.T) {
	type endpoints = []discoveryv1.Endpoint
	type lines = []string
	here := ep("10.244.7.2")
	there := ep("10.244.8.2", onOtherNode)

	headless := func(s *corev1.ServiceSpec) { s.ClusterIP = corev1.ClusterIPNone }
	unallocated := func(s *corev1.ServiceSpec) { s.ClusterIP = "" }
	external := func(s *corev1.ServiceSpec) { s.Type = corev1.ServiceTypeExternalName }
	unusedNodePort := func(s *corev1.ServiceSpec) { s.Ports[0].NodePort = 30080 }
	sticky := func(s *corev1.ServiceSpec) { s.SessionAffinity = corev1.ServiceAffinityClientIP }
	internalLocal := func(s *corev1.ServiceSpec) {
		s.InternalTrafficPolicy = ptr.To(corev1.ServiceInternalTrafficPolicyLocal)
	}
	externalLocal := func(s *corev1.ServiceSpec) {
		nodePort(s)
		s.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
		s.ExternalIPs = []string{"192.0.2.7"}
	}

	const frontend = "10.96.0.50 . tcp . 80 "
	const onlyHere = frontend + "pods [10.244.7.2:8080]"
	const everywhere = frontend + "pods [10.244.7.2:8080 10.244.8.2:8080]"
	notReady := ep("10.244.7.2", unready)
	for name, tc := range map[string]struct {
		change    func(*corev1.ServiceSpec)
		endpoints endpoints
		want      lines
	}{
		"cluster address":           {plain, endpoints{there, here}, lines{everywhere}},
		"no endpoints":              {plain, nil, lines{frontend + "pods [] rejected"}},
		"no ready endpoint":         {plain, endpoints{notReady}, lines{frontend + "pods [] rejected"}},
		"headless":                  {headless, endpoints{here}, lines{}},
		"not allocated":             {unallocated, endpoints{here}, lines{}},
		"external name":             {external, endpoints{here}, lines{}},
		"internal local":            {internalLocal, endpoints{there, here}, lines{onlyHere}},
		"internal local, none here": {internalLocal, endpoints{there}, lines{frontend + "pods [] drop"}},
		"node port":                 {nodePort, endpoints{here}, lines{onlyHere, "tcp . 30080 none [10.244.7.2:8080]"}},
		"node port left over from an earlier type": {unusedNodePort, endpoints{here}, lines{onlyHere}},
		"external local": {externalLocal, endpoints{there}, lines{
			frontend + "pods [10.244.8.2:8080]",
			"192.0.2.7 . tcp . 80 all [] inside pods [10.244.8.2:8080] drop",
			"tcp . 30080 all [] inside pods [10.244.8.2:8080] drop",
		}},
		"affinity": {sticky, endpoints{here}, lines{onlyHere + " for 10800"}},
	} {
		t.Run(name, func(t *testing.T) {
			svc := service(corev1.ProtocolTCP, tc.change)
			got := formatRoutes(routesOf(svc, []*discoveryv1.EndpointSlice{sliceOf(svc, tc.endpoints...)}, "n1"))
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
		})
	}
}

func TestTerminatingEndpointsAreFallback(t *testing.T) {
	notServing := func(e *discoveryv1.Endpoint) { *e.Conditions.Serving = false }
	noConditions := func(e *discoveryv1.Endpoint) { e.Conditions = discoveryv1.EndpointConditions{} }
	type endpoints = []discoveryv1.Endpoint
	leaving := ep("10.0.0.2", terminating)
	for name, tc := range map[string]struct {
		endpoints endpoints
		want      []string
	}{
		"one is ready":            {endpoints{ep("10.0.0.1"), leaving}, []string{"10.0.0.1:8080"}},
		"none is ready":           {endpoints{ep("10.0.0.1", unready), leaving}, []string{"10.0.0.2:8080"}},
		"the probe fails":         {endpoints{ep("10.0.0.2", terminating, notServing)}, nil},
		"without conditions":      {endpoints{ep("10.0.0.3", noConditions)}, []string{"10.0.0.3:8080"}},
		"listed twice":            {endpoints{ep("10.0.0.1"), ep("10.0.0.1")}, []string{"10.0.0.1:8080"}},
		"not IPv4, or no address": {endpoints{ep("fd00::1"), ep("nonsense")}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			svc := service(corev1.ProtocolTCP, plain)
			found := endpointsOf(&svc.Spec.Ports[0], []*discoveryv1.EndpointSlice{sliceOf(svc, tc.endpoints...)}, "n1")
			var got []string
			for _, a := range usableEndpoints(found) {
				got = append(got, a.String())
			}
			if !slices.Equal(got, tc.want) {
				t.Errorf("got %v, want %v", got, tc.want)
			}
		})
	}
}

func TestPortsAreMatchedByNameAndProtocol(t *testing.T) {
	svc := service(corev1.ProtocolTCP, func(s *corev1.ServiceSpec) {
		s.Ports = []corev1.ServicePort{
			{Name: "dns", Protocol: corev1.ProtocolUDP, Port: 53},
			{Name: "dns-tcp", Protocol: corev1.ProtocolTCP, Port: 53},
		}
	})
	slice := func(name string, protocol corev1.Protocol, number int32, ip string) *discoveryv1.EndpointSlice {
		return &discoveryv1.EndpointSlice{
			AddressType: discoveryv1.AddressTypeIPv4,
			Endpoints:   []discoveryv1.Endpoint{ep(ip)},
			Ports:       []discoveryv1.EndpointPort{{Name: &name, Protocol: &protocol, Port: &number}},
		}
	}
	got := formatRoutes(routesOf(svc, []*discoveryv1.EndpointSlice{
		slice("dns", corev1.ProtocolUDP, 5353, "10.0.0.1"),
		slice("dns-tcp", corev1.ProtocolTCP, 5354, "10.0.0.1"),
		slice("dns-tcp", corev1.ProtocolTCP, 5355, "10.0.0.2"),
		slice("dns", corev1.ProtocolTCP, 1, "10.0.0.3"),
	}, "n1"))
	want := []string{
		"10.96.0.50 . udp . 53 pods [10.0.0.1:5353]",
		"10.96.0.50 . tcp . 53 pods [10.0.0.1:5354 10.0.0.2:5355]",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestConntrackStaleEntries(t *testing.T) {
	tcp := frontend{netip.MustParseAddr(clusterIP), "tcp", 80}
	udp := frontend{netip.MustParseAddr(clusterIP), "udp", 80}
	old := frontend{netip.MustParseAddr(clusterIP), "tcp", 81}
	port := frontend{protocol: "tcp", port: 30080}
	viaNode := frontend{netip.MustParseAddr(nodeIP), "tcp", 30080}
	one := netip.MustParseAddrPort("10.0.0.1:8080")
	two := netip.MustParseAddrPort("10.0.0.2:8080")
	three := netip.MustParseAddrPort("10.0.0.3:8080")
	known := []endpoint{{address: one, ready: true, serving: true}, {address: two}}
	wanted := []route{
		{frontend: tcp, allEndpoints: known},
		{frontend: udp, allEndpoints: known},
		{frontend: port, allEndpoints: known},
	}
	v := newStaleConntrack([]route{{frontend: old}}, wanted, netip.MustParsePrefix("10.96.0.0/16"))
	foreign := frontend{netip.MustParseAddr("198.51.100.1"), "udp", 53}
	foreignServer := netip.MustParseAddrPort("198.51.100.1:53")
	deleted := frontend{netip.MustParseAddr("10.96.9.9"), "tcp", 80}
	untranslated := netip.AddrPortFrom(udp.address, 80)
	// The last two fields of each flow are: Mainstay translated it, and its handshake got a reply.
	for name, tc := range map[string]struct {
		flow conntrackEntry
		want bool
	}{
		"tcp to a ready endpoint":                    {conntrackEntry{tcp, one, true, true}, false},
		"tcp to an unready endpoint":                 {conntrackEntry{tcp, two, true, true}, false},
		"tcp to a ready endpoint, unanswered":        {conntrackEntry{tcp, one, true, false}, false},
		"tcp to an unready endpoint, unanswered":     {conntrackEntry{tcp, two, true, false}, true},
		"tcp to a lost endpoint":                     {conntrackEntry{tcp, three, true, true}, true},
		"udp to a ready endpoint":                    {conntrackEntry{udp, one, true, false}, false},
		"udp to an endpoint that does not serve":     {conntrackEntry{udp, two, true, false}, true},
		"udp that was never translated":              {conntrackEntry{udp, untranslated, false, false}, true},
		"udp that another program translated":        {conntrackEntry{udp, three, false, false}, false},
		"tcp that another program translated":        {conntrackEntry{tcp, three, false, true}, false},
		"via a node port":                            {conntrackEntry{viaNode, one, true, true}, false},
		"via a node port to a lost endpoint":         {conntrackEntry{viaNode, three, true, true}, true},
		"via a removed port to a remaining endpoint": {conntrackEntry{old, one, true, true}, false},
		"via a removed port to a lost endpoint":      {conntrackEntry{old, three, true, true}, true},
		"via a Service deleted while no agent ran":   {conntrackEntry{deleted, three, true, true}, true},
		"via another cluster's frontend":             {conntrackEntry{foreign, three, true, true}, false},
		"udp to no Service":                          {conntrackEntry{foreign, foreignServer, false, false}, false},
	} {
		if got := v.isStale(tc.flow); got != tc.want {
			t.Errorf("%s: %v, want %v", name, got, tc.want)
		}
	}
}
