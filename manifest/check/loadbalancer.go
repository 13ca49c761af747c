package check

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// checkLoadBalancerIP reports a loadBalancerIP that is outside the cluster's load balancer address ranges.
func checkLoadBalancerIP(c *manifest.Compilation, d decode.Located, claim decode.Claim) {
	ip, err := netip.ParseAddr(claim.LoadBalancerIP)
	ranges, _ := traffic.BalancerRanges(&object.Cluster{Spec: c.Settings}) // validation reports invalid ranges
	if err == nil && slices.ContainsFunc(ranges, func(r traffic.AddressRange) bool { return r.Contains(ip) }) {
		return
	}
	const text = "%s is not in spec.loadBalancer.addresses of %s: add it there, or remove it here"
	c.Reject(d.ProblemAt(object.CodeInvalidValue, claim.Pos, claim.Field, text,
		display.Shorten(claim.LoadBalancerIP), source.ClusterFile))
}

// loadBalancerNotes returns notes on Services of type LoadBalancer that will not get all their ports on all nodes, or
// that request an unknown load balancer class. Neither is a reason to reject a commit: the other ports still work, and
// so do the Service's cluster IP and node ports.
func loadBalancerNotes(c *manifest.Compilation) (notes []object.Problem) {
	services, others := nodePortUsers(c)
	ranges, _ := traffic.BalancerRanges(&object.Cluster{Spec: c.Settings})
	taken := map[string]decode.Located{}
	for _, d := range services {
		svc := d.Object.(*corev1.Service)
		if traffic.IsWithheld(svc) && len(ranges) == 0 {
			continue // the decoder has a note on it
		}
		if class := svc.Spec.LoadBalancerClass; class != nil && *class != traffic.BalancerOnNodes {
			const text = "there is no load balancer of class %s here: the built-in one is used instead"
			notes = append(notes, d.FieldProblem(object.CodeSubstituted, "spec.loadBalancerClass", text,
				display.Shorten(*class)))
		}
		if traffic.BalancedByNodes(svc, len(ranges) > 0) {
			notes = append(notes, portNotes(d, taken, others)...)
		}
	}
	return notes
}

// nodePortUsers returns the Services of type LoadBalancer, in the order in which the cluster assigns ports to them. It
// also returns the other objects that open ports on nodes, keyed by port.
func nodePortUsers(c *manifest.Compilation) (services []decode.Located, others map[string]decode.Located) {
	others = map[string]decode.Located{}
	classes := c.IngressClasses()
	for _, d := range c.All {
		ports := d.Facts.Ports
		for _, port := range listenerPorts(d.Object, classes) {
			ports = append(ports, decode.HostPort{Port: fmt.Sprintf("%d/TCP", port)})
		}
		if d.ID.Kind == "Service" && len(ports) > 0 {
			services = append(services, d)
			continue
		}
		for _, port := range ports {
			others[port.Port] = d
		}
	}
	slices.SortStableFunc(services, func(a, b decode.Located) int {
		return cmp.Or(cmp.Compare(a.ID.Namespace, b.ID.Namespace), cmp.Compare(a.ID.Name, b.ID.Name))
	})
	return services, others
}

// listenerPorts returns the ports on which routers listen because of an object.
func listenerPorts(obj object.Object, classes []*networkingv1.IngressClass) []int32 {
	ports := routerPorts(obj, classes)
	if gw, ok := obj.(*gatewayv1.Gateway); ok {
		for _, l := range gw.Spec.Listeners {
			ports = append(ports, l.Port)
		}
	}
	return ports
}

// portNotes returns a note for each port that the Service will not get on all nodes. Ports that no earlier Service has
// claimed are added to taken.
func portNotes(d decode.Located, taken, others map[string]decode.Located) (notes []object.Problem) {
	for _, port := range d.Facts.Ports {
		if first, ok := taken[port.Port]; ok {
			const text = "port %s on the nodes is also requested by %s at %s, and only one of them gets it: %s"
			advice := adviceFor(d, "use another port, or give each Service an address with "+
				"spec.loadBalancer.addresses in "+source.ClusterFile, "publish another port")
			notes = append(notes,
				d.ProblemAt(object.CodeConflict, port.Pos, port.Field, text,
					port.Port, first.Name(), first.Location(), advice))
			continue
		}
		taken[port.Port] = d
		if other, ok := others[port.Port]; ok {
			const text = "port %s is not forwarded to this %s on nodes where %s at %s uses it"
			notes = append(notes, d.ProblemAt(object.CodeConflict, port.Pos, port.Field, text,
				port.Port, adviceFor(d, "Service", "service"), other.Name(), other.Location()))
		}
	}
	return notes
}

// adviceFor returns the advice that suits the file in which an object is written.
func adviceFor(d decode.Located, manifest, compose string) string {
	if d.IsFromCompose() {
		return compose
	}
	return manifest
}
