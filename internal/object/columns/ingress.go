package columns

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

func ingressClassRow(r *row, c *networkingv1.IngressClass) {
	name := c.Name
	if traffic.IsDefaultIngressClass(c) {
		name += " (default)"
	}
	parameters := ""
	if p := c.Spec.Parameters; p != nil {
		parameters = p.Kind
		if p.APIGroup != nil {
			parameters += "." + *p.APIGroup
		}
		parameters += "/" + p.Name
	}
	r.nameAs(nameDescription, name)
	r.text("Controller", "The controller that serves its Ingresses.", c.Spec.Controller)
	r.text("Parameters", "The object that configures the controller.", orNone(parameters))
	r.age()
}

func ingressRow(r *row, ing *networkingv1.Ingress) {
	ports := "80"
	if len(ing.Spec.TLS) > 0 {
		ports = "80, 443"
	}
	r.name()
	r.text("Class", "Its IngressClass.", ptr.Deref(ing.Spec.IngressClassName, "<none>"))
	r.text("Hosts", "The hosts that it serves.", ingressHosts(ing.Spec.Rules))
	r.text("Address", "Its external addresses.", ingressAddress(ing))
	r.text("Ports", "The ports that it is served on.", ports)
	r.age()
}

// ingressHosts lists the first few hosts.
func ingressHosts(rules []networkingv1.IngressRule) string {
	const shown = 3
	var hosts []string
	for _, rule := range rules {
		if len(hosts) == shown {
			return fmt.Sprintf("%s + %d more...", strings.Join(hosts, ","), len(rules)-shown)
		}
		if rule.Host != "" {
			hosts = append(hosts, rule.Host)
		}
	}
	return cmp.Or(strings.Join(hosts, ","), "*")
}

func ingressAddress(ing *networkingv1.Ingress) string {
	var addresses []string
	for _, entry := range ing.Status.LoadBalancer.Ingress {
		if address := cmp.Or(entry.IP, entry.Hostname); address != "" {
			addresses = append(addresses, address)
		}
	}
	slices.Sort(addresses)
	return strings.Join(slices.Compact(addresses), ",")
}
