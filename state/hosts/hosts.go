// Package hosts derives a cluster's Hosts, and the nodes that serve them, from a snapshot. It writes nothing. Package
// ingress/rules interprets the objects. Start at Get.
package hosts

import (
	"iter"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/mainstay-cluster/mainstay/ingress"
	"github.com/mainstay-cluster/mainstay/ingress/rules"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Get returns the Host whose ingress.Host.Key is key, or false if there is none.
func Get(r state.Reader, key string) (*ingress.Host, bool) {
	name := ingress.NameOf(key)
	serves := ServedBy(r)
	var served []*networkingv1.Ingress
	for ing := range state.ListBy(r, tables.IngressesByHost, name) {
		if serves(ing) {
			served = append(served, ing)
		}
	}
	var parts []ingress.Host
	if len(served) > 0 {
		parts = rules.Parts(name, served...)
	}
	parts = append(parts, gatewayParts(r, name)...)
	parts = slices.DeleteFunc(parts, func(part ingress.Host) bool { return part.Key() != key })
	if len(parts) == 0 {
		return nil, false
	}
	return rules.Join(parts...), true
}

// Keys yields the key of every Host once. It may also yield keys for which Get finds no Host.
func Keys(r state.Reader) iter.Seq[string] {
	return func(yield func(string) bool) {
		seen := map[string]bool{}
		serves := ServedBy(r)
		for ing := range state.List[*networkingv1.Ingress](r, "") {
			if !serves(ing) {
				continue
			}
			for _, key := range rules.Keys(ing) {
				if !seen[key] && !yield(key) {
					return
				}
				seen[key] = true
			}
		}
		for key := range GatewayKeys(r) {
			if !seen[key] && !yield(key) {
				return
			}
			seen[key] = true
		}
	}
}

// Named returns all Hosts, plus one for each name that has a certificate in an Ingress but is served by a wildcard or
// hostless rule. Routers need no Host for such a name, but DNS and the CA must know it.
func Named(r state.Reader) (all []*ingress.Host) {
	secure := map[string]*ingress.Host{}
	for key := range Keys(r) {
		host, ok := Get(r, key)
		if !ok {
			continue
		}
		all = append(all, host)
		if host.TLS != nil && host.Port == rules.HTTPSPort {
			secure[host.Name] = host
		}
	}
	serves := ServedBy(r)
	for ing := range state.List[*networkingv1.Ingress](r, "") {
		if serves(ing) {
			all = append(all, namedByTLS(ing, secure)...)
		}
	}
	return all
}

// namedByTLS returns a Host for each name in an Ingress's spec.tls that a wildcard or catch-all Host serves with that
// entry's certificate.
func namedByTLS(ing *networkingv1.Ingress, secure map[string]*ingress.Host) (all []*ingress.Host) {
	for _, tls := range ing.Spec.TLS {
		secret := ingress.Secret{Namespace: ing.Namespace, Name: tls.SecretName}
		for _, name := range tls.Hosts {
			wider, ok := ingress.Find(secure, name)
			if !ok || wider.Name == name || strings.Contains(name, "*") {
				continue
			}
			if slices.Contains(wider.TLS.Certificates, secret) {
				host := *wider
				host.Name = name
				host.TLS = &ingress.TLS{Certificates: []ingress.Secret{secret}}
				all = append(all, &host)
			}
		}
	}
	return all
}

// ServedBy returns a function that reports whether routers serve an Ingress: its class has no other controller.
func ServedBy(r state.Reader) func(*networkingv1.Ingress) bool {
	classes := slices.Collect(state.List[*networkingv1.IngressClass](r, ""))
	return func(ing *networkingv1.Ingress) bool {
		class, _ := object.IngressClass(ing)
		return object.IngressController(class, classes) == object.IngressRouter
	}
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
// labelled as excluded from load balancers, and nodes on which a router port is taken. It also skips silent nodes,
// unless all remaining nodes are silent: then the fault probably lies with the server.
func Addresses(r state.Reader) []string {
	var answering, silent []string
	for node := range Routers(r) {
		_, excluded := node.Labels[corev1.LabelNodeExcludeBalancers]
		at := slices.IndexFunc(node.Status.Addresses, func(a corev1.NodeAddress) bool {
			return a.Type == corev1.NodeInternalIP
		})
		switch {
		case excluded || at < 0 || isTaken(node):
		case object.Silent(node):
			silent = append(silent, node.Status.Addresses[at].Address)
		default:
			answering = append(answering, node.Status.Addresses[at].Address)
		}
	}
	if len(answering) == 0 {
		answering = silent
	}
	slices.Sort(answering)
	return slices.Compact(answering)
}

// isTaken reports whether something other than the router uses the node's HTTP or HTTPS port.
func isTaken(node *corev1.Node) bool {
	used := object.UsedPorts(node)
	return slices.ContainsFunc([]int32{rules.HTTPPort, rules.HTTPSPort}, func(port int32) bool {
		return object.IsRival(used[object.PortText(&corev1.ServicePort{Port: port})])
	})
}

// SecretsOn returns the Secrets that the router of a node needs, sorted. There are none for a node without a router.
func SecretsOn(r state.Reader, node string) (keys []state.Key) {
	n, ok := state.Get[*corev1.Node](r, state.Key{Name: node})
	if !ok || !object.RunsRouter(tables.Cluster(r), n) {
		return nil
	}
	serves := ServedBy(r)
	for ing := range state.List[*networkingv1.Ingress](r, "") {
		if !serves(ing) {
			continue
		}
		for _, name := range rules.Secrets(ing) {
			keys = append(keys, state.Key{Namespace: ing.Namespace, Name: name})
		}
	}
	keys = append(keys, certificates(r)...)
	slices.SortFunc(keys, state.Key.Compare)
	return slices.Compact(keys)
}
