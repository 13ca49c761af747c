package builtinservices

import (
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	dnsPort = 53
	// maxNameServers limits the size of the slice, which is sent to every node whenever a listed node is added or
	// removed. A node queries these servers only while its own agent is not responding.
	maxNameServers = 100
)

var (
	dnsKey = state.Key{Namespace: object.DNSServiceNamespace, Name: object.DNSService}
	// Tools look for this label. The label kubernetes.io/cluster-service is omitted on purpose. It would make `kubectl
	// cluster-info` print an API server proxy URL, and Mainstay has no such proxy.
	dnsLabels = map[string]string{"k8s-app": "kube-dns"}
)

func reconcileDNS(tx *state.Txn, _ state.Key, _ time.Time) (time.Duration, error) {
	serviceCIDR, err := object.ServiceRange(tables.Cluster(tx))
	if err != nil {
		return 0, err
	}
	syncService(tx, dnsService(serviceCIDR), []*discoveryv1.EndpointSlice{dnsSlice(tx)})
	return 0, nil
}

func dnsService(serviceCIDR netip.Prefix) *corev1.Service {
	svc := newService(dnsKey, dnsLabels, object.DNSServiceAddress(serviceCIDR).String())
	svc.Spec.Ports = []corev1.ServicePort{
		servicePort("dns", corev1.ProtocolUDP),
		servicePort("dns-tcp", corev1.ProtocolTCP),
	}
	return svc
}

func servicePort(name string, protocol corev1.Protocol) corev1.ServicePort {
	return corev1.ServicePort{
		Name:       name,
		Protocol:   protocol,
		Port:       dnsPort,
		TargetPort: intstr.FromInt(dnsPort),
	}
}

// dnsSlice returns an EndpointSlice with the first maxNameServers nodes that are Ready. A node's agent listens on the
// first address of the node's Pod CIDR.
func dnsSlice(r state.Reader) *discoveryv1.EndpointSlice {
	var endpoints []discoveryv1.Endpoint
	for node := range state.List[*corev1.Node](r, "") {
		podCIDR, err := netip.ParsePrefix(node.Spec.PodCIDR)
		if err != nil || !object.NodeReady(node) {
			continue
		}
		if len(endpoints) == maxNameServers {
			break
		}
		endpoint := readyEndpoint(podCIDR.Masked().Addr().Next())
		endpoint.NodeName = new(node.Name)
		endpoints = append(endpoints, endpoint)
	}
	return newSlice(dnsKey, dnsKey.Name, endpoints,
		endpointPort("dns", corev1.ProtocolUDP, dnsPort),
		endpointPort("dns-tcp", corev1.ProtocolTCP, dnsPort),
	)
}
