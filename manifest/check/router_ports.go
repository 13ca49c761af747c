package check

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// checkRouterPorts keeps workloads off the ports that the tree's routes need.
func checkRouterPorts(c *manifest.Compilation) { reserveRouterPorts(c, routedPorts(c)) }

// routedPorts returns, for each port of the built-in router, the title of the first object that needs it.
func routedPorts(c *manifest.Compilation) map[string]string {
	routes := map[string]string{}
	classes := c.IngressClasses()
	for _, d := range c.All {
		if gw, ok := d.Object.(*gatewayv1.Gateway); ok && !gateway.IsServed(gw) {
			continue
		}
		for _, number := range listenerPorts(d.Object, classes) {
			if port := fmt.Sprintf("%d/TCP", number); routes[port] == "" {
				routes[port] = ServiceTitle(d)
			}
		}
	}
	return routes
}

// reserveRouterPorts rejects host ports that would take requests from the router. One that may be on another address or
// node gets a note.
func reserveRouterPorts(c *manifest.Compilation, routes map[string]string) {
	const text = "port %s is published, so the built-in router cannot serve %s on the same node: %s"
	for _, d := range c.All {
		for _, port := range d.Facts.Ports {
			address, _ := netip.ParseAddr(port.IP) // zero for all addresses
			if routes[port.Port] == "" || d.ID.Kind == "Service" || address.IsLoopback() {
				continue
			}
			route, advice := routes[port.Port], routerPortAdvice(c, d)
			problem := d.ProblemAt(object.CodeConflict, port.Pos, port.Field, text, port.Port, route, advice)
			if port.IP != "" || mayAvoidRouters(c, d) {
				c.Note(problem)
			} else {
				c.Reject(problem)
			}
		}
	}
}

// mayAvoidRouters reports whether both the routers and a workload are limited to some nodes, which may differ.
func mayAvoidRouters(c *manifest.Compilation, d decode.Located) bool {
	if c.Settings.Router == nil || len(c.Settings.Router.NodeSelector) == 0 {
		return false
	}
	spec, _ := object.PodSpec(d.Object)
	node := cmp.Or(spec.NodeName, spec.NodeSelector[corev1.LabelHostname], projectNode(c, d.ID.Namespace))
	if node != "" {
		return node != c.Settings.Router.NodeSelector[corev1.LabelHostname]
	}
	return len(spec.NodeSelector) > 0 || spec.Affinity != nil && spec.Affinity.NodeAffinity != nil
}

func routerPortAdvice(c *manifest.Compilation, d decode.Located) string {
	const separate = "or pin it to a node outside spec.router.nodeSelector in " + source.ClusterFile
	service := ComposeServiceOf(d)
	isOwnRoute := func(r decode.Located) bool {
		return r.ID.Kind == "IngressRoute" && r.ID.Namespace == d.ID.Namespace && ComposeServiceOf(r) == service
	}
	switch {
	case service == "":
		return "use another hostPort, give the workload an Ingress, " + separate
	case slices.ContainsFunc(c.All, isOwnRoute):
		return "this service has a host name, so list its port under expose instead"
	}
	return "publish another port, give this service a host name with x-mainstay.host, " + separate
}

// reserveWebPorts reserves ports 80 and 443 for something that no object of the tree stands for.
func reserveWebPorts(c *manifest.Compilation, title string) {
	ports := map[string]string{"80/TCP": title, "443/TCP": title}
	for port := range routedPorts(c) {
		delete(ports, port) // checkRouterPorts covers it
	}
	reserveRouterPorts(c, ports)
}
