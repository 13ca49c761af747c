// Package hosts derives a cluster's Hosts, and the nodes that serve them, from a snapshot. It writes nothing. Package
// ingress/rules interprets the objects. Start at Get.
package hosts

import (
	"iter"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Get returns the Host whose ingress.Host.Key is key, or false if there is none.
func Get(r state.Reader, key string) (*ingress.Host, bool) {
	if host, ok := PublicURLsOf(r).host(key); ok {
		return host, true
	}
	name := ingress.NameOf(key)
	served := filterServed(r, state.ListBy(r, tables.IngressesByHost, name))
	var parts []ingress.Host
	if len(served) > 0 {
		parts = rules.Parts(name, served...)
	}
	parts = append(parts, gatewayParts(r, name)...)
	parts = slices.DeleteFunc(parts, func(part ingress.Host) bool { return part.Key() != key })
	parts = withIngressRoutes(r, key, parts)
	if len(parts) == 0 {
		return nil, false
	}
	return complete(r, rules.Join(parts...)), true
}

// Keys yields the key of every Host once. It may also yield keys for which Get finds no Host.
func Keys(r state.Reader) iter.Seq[string] {
	keys := PublicURLsOf(r).Keys()
	for _, ing := range servedIngresses(r) {
		keys = append(keys, rules.Keys(ing)...)
	}
	keys = slices.AppendSeq(keys, GatewayKeys(r))
	for route := range IngressRoutes(r) {
		keys = append(keys, rules.RouteKeys(route)...)
	}
	seen := map[string]bool{}
	return slices.Values(slices.DeleteFunc(keys, func(key string) bool {
		isRepeat := seen[key]
		seen[key] = true
		return isRepeat
	}))
}

// WithTLSNames returns all Hosts. It adds a Host for each name that has a certificate in an Ingress but is served by a
// wildcard or hostless rule. Routers need no Host for such a name, but DNS and the CA must know it.
func WithTLSNames(r state.Reader) (all []*ingress.Host) {
	httpsHosts := map[string]*ingress.Host{}
	for key := range Keys(r) {
		host, ok := Get(r, key)
		if !ok {
			continue
		}
		all = append(all, host)
		if host.TLS != nil && host.Port == rules.HTTPSPort {
			httpsHosts[host.Name] = host
		}
	}
	for _, ing := range servedIngresses(r) {
		all = append(all, tlsOnlyHosts(ing, httpsHosts)...)
	}
	return all
}

// tlsOnlyHosts returns Hosts for the names in an Ingress's spec.tls that have no Host of their own. It includes a name
// only if a wildcard or catch-all Host serves the name with the certificate from the same spec.tls entry.
func tlsOnlyHosts(ing *networkingv1.Ingress, httpsHosts map[string]*ingress.Host) (all []*ingress.Host) {
	for _, tls := range ing.Spec.TLS {
		secret := ingress.Secret{Namespace: ing.Namespace, Name: tls.SecretName}
		for _, name := range tls.Hosts {
			broader, ok := ingress.Find(httpsHosts, name)
			if !ok || broader.Name == name || strings.Contains(name, "*") {
				continue
			}
			if slices.Contains(broader.TLS.Certificates, secret) {
				host := *broader
				host.Name = name
				host.TLS = &ingress.TLS{Certificates: []ingress.Secret{secret}}
				all = append(all, &host)
			}
		}
	}
	return all
}

// IngressFilter returns a function that reports whether routers serve an Ingress. They serve it unless its class
// belongs to another controller.
func IngressFilter(r state.Reader) func(*networkingv1.Ingress) bool {
	classes := slices.Collect(state.List[*networkingv1.IngressClass](r, ""))
	return func(ing *networkingv1.Ingress) bool {
		class, _ := traffic.IngressClass(ing)
		return traffic.IngressController(class, classes) == traffic.IngressRouter
	}
}

// servedIngresses returns all Ingresses that routers serve.
func servedIngresses(r state.Reader) []*networkingv1.Ingress {
	return filterServed(r, state.List[*networkingv1.Ingress](r, ""))
}

func filterServed(r state.Reader, all iter.Seq[*networkingv1.Ingress]) []*networkingv1.Ingress {
	serves := IngressFilter(r)
	return slices.DeleteFunc(slices.Collect(all), func(ing *networkingv1.Ingress) bool { return !serves(ing) })
}

// Routers yields the nodes that run a router once there is a Host.
func Routers(r state.Reader) iter.Seq[*corev1.Node] {
	return func(yield func(*corev1.Node) bool) {
		cluster := tables.Cluster(r)
		for node := range state.List[*corev1.Node](r, "") {
			if object.RunsRouter(cluster, node) && !yield(node) {
				return
			}
		}
	}
}

// Addresses returns the sorted addresses of the router nodes, where external requests arrive. It skips nodes that are
// labelled as excluded from load balancers, and nodes on which a router port is taken. It also skips unreachable nodes.
// But if all remaining nodes are unreachable, it returns them, because the fault probably lies with the server.
func Addresses(r state.Reader) []string {
	var reachable, unreachable []string
	for node := range Routers(r) {
		_, excluded := node.Labels[corev1.LabelNodeExcludeBalancers]
		i := slices.IndexFunc(node.Status.Addresses, func(a corev1.NodeAddress) bool {
			return a.Type == corev1.NodeInternalIP
		})
		switch {
		case excluded || i < 0 || hasPortConflict(node):
		case object.NodeUnreachable(node):
			unreachable = append(unreachable, node.Status.Addresses[i].Address)
		default:
			reachable = append(reachable, node.Status.Addresses[i].Address)
		}
	}
	if len(reachable) == 0 {
		reachable = unreachable
	}
	slices.Sort(reachable)
	return slices.Compact(reachable)
}

// hasPortConflict reports whether something other than the router uses the node's HTTP or HTTPS port.
func hasPortConflict(node *corev1.Node) bool {
	used := traffic.UsedPorts(node)
	return slices.ContainsFunc([]int32{rules.HTTPPort, rules.HTTPSPort}, func(port int32) bool {
		return traffic.IsPortConflict(used[traffic.FormatPort(&corev1.ServicePort{Port: port})])
	})
}

// RouterSecrets returns the Secrets that the router of a node needs, sorted. There are none for a node without a
// router.
func RouterSecrets(r state.Reader, node string) (keys []state.Key) {
	n, ok := state.Get[*corev1.Node](r, state.Key{Name: node})
	if !ok || !object.RunsRouter(tables.Cluster(r), n) {
		return nil
	}
	for _, ing := range servedIngresses(r) {
		for _, name := range rules.Secrets(ing) {
			keys = append(keys, state.Key{Namespace: ing.Namespace, Name: name})
		}
	}
	keys = slices.Concat(keys, gatewaySecrets(r), TraefikSecrets(r), PublicURLsOf(r).Secrets())
	slices.SortFunc(keys, state.Key.Compare)
	return slices.Compact(keys)
}
