// Package kindrules has the exceptions of single kinds to how a plan updates a live object, such as the addresses that
// a Service keeps.
package kindrules

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// DropAllocations removes addresses and node ports that the Service's type does not allow, as an API server does. These
// values were allocated for the Service's previous type. Merge keeps them because Git never set them, but validation
// would reject them. A LoadBalancer that becomes internal loses its automatic node ports too.
func DropAllocations(service, declared *corev1.Service) {
	switch service.Spec.Type {
	case corev1.ServiceTypeExternalName:
		service.Spec.ClusterIP, service.Spec.ClusterIPs = "", nil
		service.Spec.IPFamilies, service.Spec.IPFamilyPolicy = nil, nil
	case corev1.ServiceTypeClusterIP:
	default:
		if !traffic.IsInternalBalancer(service) {
			return
		}
	}
	for i := range service.Spec.Ports {
		port := &service.Spec.Ports[i]
		isSame := func(p corev1.ServicePort) bool { return p.NodePort == port.NodePort && p.Port == port.Port }
		if !slices.ContainsFunc(declared.Spec.Ports, isSame) {
			port.NodePort = 0
		}
	}
}
