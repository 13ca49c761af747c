package decode

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Claim is an address or a port that only one Service of a cluster can have.
type Claim struct {
	Description    string
	Field          string
	Pos            yamltree.Position
	ExternalIP     string // an external address, which must not be one of the cluster's own; "" for other claims
	LoadBalancerIP string // a loadBalancerIP, which must be in the cluster's ranges; "" for other claims
}

func (f *Facts) addService(svc *corev1.Service, v *yamltree.Value) {
	if ip := svc.Spec.ClusterIP; ip != "" && ip != corev1.ClusterIPNone {
		f.addClaim(Claim{Description: "clusterIP " + ip, Field: "spec.clusterIP"}, v)
	}
	for i, port := range svc.Spec.Ports {
		if port.NodePort != 0 {
			description := fmt.Sprintf("nodePort %d/%s", port.NodePort, port.Protocol)
			f.addClaim(Claim{Description: description, Field: fmt.Sprintf("spec.ports[%d].nodePort", i)}, v)
		}
	}
	for i, ip := range svc.Spec.ExternalIPs {
		field := fmt.Sprintf("spec.externalIPs[%d]", i)
		for _, port := range svc.Spec.Ports {
			description := fmt.Sprintf("externalIP %s:%d/%s", ip, port.Port, port.Protocol)
			f.addClaim(Claim{Description: description, Field: field, ExternalIP: ip}, v)
		}
	}
}

func (f *Facts) addClaim(claim Claim, v *yamltree.Value) {
	_, claim.Pos, _ = v.Lookup(claim.Field)
	f.Claims = append(f.Claims, claim)
}

// HostPort is a port that nodes open for a Service of type LoadBalancer, or for Pods with a hostPort.
type HostPort struct {
	Port  string // the port and protocol, formatted by traffic.FormatPort
	IP    string // the hostIP; "" for all addresses
	Field string
	Pos   yamltree.Position
}

// addLoadBalancer records the ports of a Service of type LoadBalancer, and the address that it requests.
func (f *Facts) addLoadBalancer(svc *corev1.Service, v *yamltree.Value) {
	if svc.Spec.Type != corev1.ServiceTypeLoadBalancer {
		return
	}
	for i := range svc.Spec.Ports {
		f.addPort(traffic.FormatPort(&svc.Spec.Ports[i]), fmt.Sprintf("spec.ports[%d].port", i), v)
	}
	if ip := svc.Spec.LoadBalancerIP; ip != "" {
		description := "loadBalancerIP " + display.Shorten(ip)
		f.addClaim(Claim{Description: description, Field: "spec.loadBalancerIP", LoadBalancerIP: ip}, v)
	}
}

// addHostPorts records the host ports of a Pod spec. specPath is the field path of the spec.
func (f *Facts) addHostPorts(specPath string, spec *corev1.PodSpec, v *yamltree.Value) {
	for i := range spec.Containers {
		for j := range spec.Containers[i].Ports {
			p := &spec.Containers[i].Ports[j]
			if p.HostPort != 0 {
				port := corev1.ServicePort{Port: p.HostPort, Protocol: p.Protocol}
				f.addPort(traffic.FormatPort(&port), fmt.Sprintf("%s.containers[%d].ports[%d]", specPath, i, j), v)
				if p.HostIP != "0.0.0.0" && p.HostIP != "::" {
					f.Ports[len(f.Ports)-1].IP = p.HostIP
				}
			}
		}
	}
}

func (f *Facts) addPort(port, field string, v *yamltree.Value) {
	_, pos, _ := v.Lookup(field)
	f.Ports = append(f.Ports, HostPort{Port: port, Field: field, Pos: pos})
}
