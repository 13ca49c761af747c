package check

import (
	"fmt"

	networkingv1 "k8s.io/api/networking/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/manifest"
)

// ReservedHost reports objects that name a host of the servers, whose rules routers would ignore, or that take its
// ports. purpose says what the host serves, and flag is the one that sets it.
func ReservedHost(c *manifest.Compilation, host, purpose, flag string) {
	reserveWebPorts(c, purpose)
	for _, d := range c.All {
		for _, field := range hostFields(d.Object)[host] {
			c.Reject(d.FieldProblem(object.CodeUnsupportedValue, field,
				"the servers reserve %s for %s: use another host, or change %s", host, purpose, flag))
		}
	}
}

// hostFields returns the fields of an Ingress, a Gateway or a route that ask routers to serve a host, by that host.
func hostFields(obj object.Object) map[string][]string {
	fields := map[string][]string{}
	add := func(name, field string, i int) { fields[name] = append(fields[name], fmt.Sprintf(field, i)) }
	var names []gatewayv1.Hostname
	switch o := obj.(type) {
	case *networkingv1.Ingress:
		for i, rule := range o.Spec.Rules {
			add(rule.Host, "spec.rules[%d].host", i)
		}
	case *traefikapi.IngressRoute:
		for _, name := range traefikapi.RouteHosts(o) {
			fields[name] = []string{"spec.routes"}
		}
	case *gatewayv1.Gateway:
		for i, listener := range o.Spec.Listeners {
			if listener.Hostname != nil {
				add(string(*listener.Hostname), "spec.listeners[%d].hostname", i)
			}
		}
	case *gatewayv1.HTTPRoute:
		names = o.Spec.Hostnames
	case *gatewayv1.GRPCRoute:
		names = o.Spec.Hostnames
	}
	for i, name := range names {
		add(string(name), "spec.hostnames[%d]", i)
	}
	return fields
}
