package load

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/object/kube"
)

// openPort is a port that nodes open for a Service of type LoadBalancer, or for Pods with a hostPort.
type openPort struct {
	port  string // as in object.PortText
	field string
	at    position
}

// balancer records the ports of a Service of type LoadBalancer, and the address that it requests.
func (f *facts) balancer(svc *corev1.Service, v *value) {
	if svc.Spec.Type != corev1.ServiceTypeLoadBalancer {
		return
	}
	for i := range svc.Spec.Ports {
		f.open(object.PortText(&svc.Spec.Ports[i]), fmt.Sprintf("spec.ports[%d].port", i), v)
	}
	_, f.class, _ = v.place("spec.loadBalancerClass")
	if ip := svc.Spec.LoadBalancerIP; ip != "" {
		const name = "spec.loadBalancerIP"
		_, at, _ := v.place(name)
		f.claims = append(f.claims, claim{
			what:  "loadBalancerIP " + object.Shorten(ip),
			field: name,
			at:    at,
			asked: ip,
		})
	}
}

// hostPorts records the host ports of a Pod spec. at is the field path of the spec.
func (f *facts) hostPorts(at string, spec *corev1.PodSpec, v *value) {
	for i := range spec.Containers {
		for j := range spec.Containers[i].Ports {
			p := &spec.Containers[i].Ports[j]
			if p.HostPort != 0 {
				port := corev1.ServicePort{Port: p.HostPort, Protocol: p.Protocol}
				f.open(object.PortText(&port), fmt.Sprintf("%s.containers[%d].ports[%d]", at, i, j), v)
			}
		}
	}
}

func (f *facts) open(port, field string, v *value) {
	_, at, _ := v.place(field)
	f.ports = append(f.ports, openPort{port, field, at})
}

// askedAddress reports a loadBalancerIP that is outside the cluster's load balancer address ranges.
func (c *cross) askedAddress(d located, claim claim) {
	ip, err := netip.ParseAddr(claim.asked)
	ranges, _ := kube.BalancerRanges(c.settings()) // validation reports invalid ones
	if err == nil && slices.ContainsFunc(ranges, func(r object.AddressRange) bool { return r.Contains(ip) }) {
		return
	}
	const text = "%s is not in spec.loadBalancer.addresses of %s: add it there, or remove it here"
	c.add(d.problem(claim.at, claim.field, text, object.Shorten(claim.asked), clusterFile))
}

// settings returns the Cluster of the tree, nil if there is none.
func (c *cross) settings() *object.Cluster {
	if c.cluster == nil {
		return nil
	}
	return c.cluster.Object.(*object.Cluster)
}

// balancerNotes returns notes on Services of type LoadBalancer that will not get all their ports on all nodes, or that
// request an unknown load balancer class. Neither is a reason to reject a commit: the other ports still work, and so do
// the Service's cluster IP and node ports.
func (c *cross) balancerNotes(all []located) (notes []object.Problem) {
	services, others := portUsers(all)
	ranges, _ := kube.BalancerRanges(c.settings())
	taken := map[string]located{}
	for _, d := range services {
		svc := d.Object.(*corev1.Service)
		if class := svc.Spec.LoadBalancerClass; class != nil && *class != object.BalancerOnNodes {
			const text = "there is no load balancer of class %s here: the cluster's own takes its place"
			notes = append(notes, d.problem(d.facts.class, "spec.loadBalancerClass", text, object.Shorten(*class)))
		}
		if object.BalancedByNodes(svc, len(ranges) > 0) {
			notes = append(notes, d.portNotes(taken, others)...)
		}
	}
	return notes
}

// portUsers returns the Services of type LoadBalancer, in the order in which the cluster assigns ports to them. It also
// returns the other objects that open ports on nodes, keyed by port.
func portUsers(all []located) (services []located, others map[string]located) {
	others = map[string]located{}
	classes := (&cross{}).ingressClasses(all)
	for _, d := range all {
		ports := d.facts.ports
		if ing, ok := d.Object.(*networkingv1.Ingress); ok {
			if class, _ := object.IngressClass(ing); object.IngressController(class, classes) == object.IngressRouter {
				ports = []openPort{{port: "80/TCP"}}
				if len(ing.Spec.TLS) > 0 {
					ports = append(ports, openPort{port: "443/TCP"})
				}
			}
		}
		if gw, ok := d.Object.(*gatewayv1.Gateway); ok {
			for _, l := range gw.Spec.Listeners {
				ports = append(ports, openPort{port: fmt.Sprintf("%d/TCP", l.Port)})
			}
		}
		if d.id.kind == "Service" && len(ports) > 0 {
			services = append(services, d)
			continue
		}
		for _, open := range ports {
			others[open.port] = d
		}
	}
	slices.SortStableFunc(services, func(a, b located) int {
		return cmp.Or(cmp.Compare(a.id.namespace, b.id.namespace), cmp.Compare(a.id.name, b.id.name))
	})
	return services, others
}

// portNotes returns a note for each port that the Service will not get on all nodes. It adds the ports that no earlier
// Service has claimed to taken.
func (d located) portNotes(taken, others map[string]located) (notes []object.Problem) {
	for _, open := range d.facts.ports {
		if first, ok := taken[open.port]; ok {
			const text = "port %s of the nodes is wanted by %s at %s, too, and only one of them gets it: " +
				"take another port, or give each Service an address by spec.loadBalancer.addresses in %s"
			notes = append(notes,
				d.problem(open.at, open.field, text, open.port, first.title(), first.place(), clusterFile))
			continue
		}
		taken[open.port] = d
		if other, ok := others[open.port]; ok {
			const text = "port %s does not lead to this Service on nodes where %s at %s uses it"
			notes = append(notes, d.problem(open.at, open.field, text, open.port, other.title(), other.place()))
		}
	}
	return notes
}
