package ownservice

import (
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/object/kube"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	dnsPort = 53
	// maxNameServers limits the size of the slice, which is sent to every node whenever a listed node comes or goes. A
	// node queries these servers only while its own agent does not answer.
	maxNameServers = 100
)

var (
	nameKey = state.Key{Namespace: object.NameServiceNamespace, Name: object.NameService}
	// Tools look for this label. There is no kubernetes.io/cluster-service: for Services with that label, `kubectl
	// cluster-info` prints an address of the API's proxy, which does not exist here.
	nameLabels = map[string]string{"k8s-app": "kube-dns"}
)

func reconcileNames(tx *state.Txn, _ state.Key, _ time.Time) (time.Duration, error) {
	services, err := kube.ServiceRange(tables.Cluster(tx))
	if err != nil {
		return 0, err
	}
	write(tx, nameService(services), []*discoveryv1.EndpointSlice{nameSlice(tx)})
	return 0, nil
}

func nameService(services netip.Prefix) *corev1.Service {
	svc := newService(nameKey, nameLabels, object.NameServiceAddress(services))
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

// nameSlice returns a slice of the first maxNameServers nodes that are Ready. A node's agent listens on the first
// address of the node's Pod CIDR.
func nameSlice(r state.Reader) *discoveryv1.EndpointSlice {
	var endpoints []discoveryv1.Endpoint
	for node := range state.List[*corev1.Node](r, "") {
		pods, err := netip.ParsePrefix(node.Spec.PodCIDR)
		if err != nil || !object.NodeReady(node) {
			continue
		}
		if len(endpoints) == maxNameServers {
			break
		}
		endpoint := readyEndpoint(pods.Masked().Addr().Next())
		endpoint.NodeName = new(node.Name)
		endpoints = append(endpoints, endpoint)
	}
	return newSlice(nameKey, nameKey.Name, endpoints,
		endpointPort("dns", corev1.ProtocolUDP, dnsPort),
		endpointPort("dns-tcp", corev1.ProtocolTCP, dnsPort),
	)
}
