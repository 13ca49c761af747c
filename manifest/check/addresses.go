package check

import (
	"net/netip"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// checkClaims reports Services that request the same node port or address, or an address that is not allowed.
func checkClaims(c *manifest.Compilation) {
	services, pods := clusterCIDRs(c.All)
	taken := make(map[string]decode.Located)
	for _, d := range c.All {
		for _, claim := range d.Facts.Claims {
			if first, ok := taken[claim.Description]; ok {
				const text = "%s is already used by %s at %s"
				c.Reject(d.ProblemAt(object.CodeConflict, claim.Pos, claim.Field, text,
					claim.Description, first.Name(), first.Location()))
				continue
			}
			taken[claim.Description] = d
			if claim.LoadBalancerIP != "" {
				checkLoadBalancerIP(c, d, claim)
			}
			if ip, err := netip.ParseAddr(claim.ExternalIP); err == nil &&
				(services.Contains(ip) || pods.Contains(ip)) {
				const text = "%s is one of the cluster's own addresses (podCIDR %s, serviceCIDR %s): " +
					"use an external address that is routed to a node"
				c.Reject(d.ProblemAt(object.CodeInvalidValue, claim.Pos, claim.Field, text, ip, pods, services))
			}
		}
		if svc, ok := d.Object.(*corev1.Service); ok && services.IsValid() {
			checkClusterIP(c, d, svc.Spec.ClusterIP, services)
		}
	}
}

// checkClusterIP validates a Service's explicit cluster IP, if it has one.
func checkClusterIP(c *manifest.Compilation, d decode.Located, address string, services netip.Prefix) {
	ip, err := netip.ParseAddr(address)
	if err != nil {
		return // "", None, or an invalid address; validation reports invalid addresses
	}
	pos := d.Facts.Claims[0].Pos // a Service's clusterIP is its first claim
	if !services.Contains(ip) {
		c.Reject(d.ProblemAt(object.CodeInvalidValue, pos, "spec.clusterIP",
			"%s is not within the cluster's serviceCIDR %s", ip, services))
	}
	switch ip {
	case services.Masked().Addr().Next():
		const text = "%s is the first address of the cluster's serviceCIDR, which is reserved for the API: " +
			"choose another"
		c.Reject(d.ProblemAt(object.CodeInvalidValue, pos, "spec.clusterIP", text, ip))
	case object.DNSServiceAddress(services):
		const text = "%s is the tenth address of the cluster's serviceCIDR, which is reserved for DNS: choose another"
		c.Reject(d.ProblemAt(object.CodeInvalidValue, pos, "spec.clusterIP", text, ip))
	}
}

// clusterCIDRs returns the cluster's address ranges for Services and for Pods. An invalid range is returned as the zero
// Prefix. Validation reports invalid ranges.
func clusterCIDRs(all []decode.Located) (services, pods netip.Prefix) {
	spec := object.ClusterSpec{ServiceCIDR: object.DefaultServiceCIDR, PodCIDR: object.DefaultPodCIDR}
	for _, d := range all {
		if c, ok := d.Object.(*object.Cluster); ok {
			spec = c.Spec
		}
	}
	services, _ = netip.ParsePrefix(spec.ServiceCIDR)
	pods, _ = netip.ParsePrefix(spec.PodCIDR)
	return services, pods
}
