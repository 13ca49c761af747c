package builtinservices

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	portName = "https"
	port     = 443
)

// UnreachableAnnotation is "true" on a Server that the leader cannot reach.
const UnreachableAnnotation = "mainstay.dev/silent"

// Unreachable reports whether a server is marked unreachable, so that API traffic from Pods is not routed to it.
func Unreachable(s *object.Server) bool { return s.Annotations[UnreachableAnnotation] == "true" }

var (
	apiKey    = state.Key{Namespace: metav1.NamespaceDefault, Name: "kubernetes"}
	apiLabels = map[string]string{"component": "apiserver", "provider": "kubernetes"}
)

func reconcileAPI(tx *state.Txn, _ state.Key, _ time.Time) (time.Duration, error) {
	if state.Len[*object.Server](tx) == 0 {
		return 0, nil // No server has registered yet.
	}
	serviceCIDR, err := object.ServiceRange(tables.Cluster(tx))
	if err != nil {
		return 0, err
	}
	servers := serverEndpoints(tx)
	syncService(tx, apiService(serviceCIDR, servers), serverSlices(apiKey, servers))
	return 0, nil
}

// serverEndpoints returns the addresses that Pods use to connect to the reachable servers, sorted.
func serverEndpoints(r state.Reader) (all []netip.AddrPort) {
	for s := range state.List[*object.Server](r, "") {
		if addr, err := netip.ParseAddrPort(s.Spec.Endpoint); err == nil && !Unreachable(s) {
			all = append(all, addr)
		}
	}
	slices.SortFunc(all, netip.AddrPort.Compare)
	return slices.Compact(all)
}

func apiService(serviceCIDR netip.Prefix, servers []netip.AddrPort) *corev1.Service {
	svc := newService(apiKey, apiLabels, serviceCIDR.Masked().Addr().Next().String())
	svc.Spec.Ports = httpsPorts(servers)
	return svc
}

// httpsPorts returns the ports of a Service whose endpoints are servers.
func httpsPorts(servers []netip.AddrPort) []corev1.ServicePort {
	targetPort := port
	if len(servers) > 0 {
		targetPort = int(servers[0].Port())
	}
	return []corev1.ServicePort{{
		Name:       portName,
		Protocol:   corev1.ProtocolTCP,
		Port:       port,
		TargetPort: intstr.FromInt(targetPort),
	}}
}

// serverSlices returns one slice for each IP family and port on which servers listen, since all endpoints of a slice
// share both. Nearly always there is only one. Nodes relay Pods' connections to IPv6 endpoints.
func serverSlices(service state.Key, servers []netip.AddrPort) []*discoveryv1.EndpointSlice {
	isIPv4 := func(server netip.AddrPort) bool { return server.Addr().Is4() }
	isIPv6 := func(server netip.AddrPort) bool { return server.Addr().Is6() }
	ipv4 := slicesByPort(service, service.Name, slices.DeleteFunc(slices.Clone(servers), isIPv6))
	ipv6 := slicesByPort(service, service.Name+"-ipv6", slices.DeleteFunc(slices.Clone(servers), isIPv4))
	for _, slice := range ipv6 {
		slice.AddressType = discoveryv1.AddressTypeIPv6
	}
	return append(ipv4, ipv6...)
}

// slicesByPort returns one slice for each port. The first has the given name.
func slicesByPort(service state.Key, firstName string, servers []netip.AddrPort) (all []*discoveryv1.EndpointSlice) {
	byPort := map[uint16][]discoveryv1.Endpoint{}
	for _, server := range servers {
		byPort[server.Port()] = append(byPort[server.Port()], readyEndpoint(server.Addr()))
	}
	for i, number := range slices.Sorted(maps.Keys(byPort)) {
		name := firstName
		if i > 0 {
			name = fmt.Sprintf("%s-%d", firstName, number)
		}
		port := endpointPort(portName, corev1.ProtocolTCP, int32(number))
		all = append(all, newSlice(service, name, byPort[number], port))
	}
	return all
}
