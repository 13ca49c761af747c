package gateway

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// Keys returns the keys of all Hosts that a route may contribute to. Some of these Hosts may not exist. find must
// return nil for a Gateway that does not exist.
func Keys(route *traffic.Route, find func(namespace, name string) *gatewayv1.Gateway) (keys []string) {
	for i := range route.Parents {
		ref := &route.Parents[i]
		target := gatewayOf(route, ref)
		gw := find(target.Namespace, target.Name)
		if gw == nil {
			continue
		}
		for _, l := range selectedListeners(gw, ref) {
			for _, name := range commonNames(listenerName(l), route.Hostnames) {
				keys = append(keys, ingress.Key(name, l.Port))
			}
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// Names returns the host names that a route has on one Gateway, sorted.
func Names(route *traffic.Route, gw *gatewayv1.Gateway) (names []string) {
	only := func(namespace, name string) *gatewayv1.Gateway {
		if namespace != gw.Namespace || name != gw.Name {
			return nil
		}
		return gw
	}
	for _, key := range Keys(route, only) {
		names = append(names, ingress.NameOf(key))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// ListenerKeys returns the keys of the Hosts that a Gateway serves even if no route is attached. Such Hosts respond
// with 404.
func ListenerKeys(gw *gatewayv1.Gateway) (keys []string) {
	for i := range gw.Spec.Listeners {
		l := &gw.Spec.Listeners[i]
		keys = append(keys, ingress.Key(listenerName(l), l.Port))
	}
	return keys
}

// Parts returns what Gateways and routes contribute to the Hosts of one name, on all ports. rules.Join merges the
// parts. Routes that do not serve the name are ignored.
func Parts(
	objects Objects, name string, gateways []*gatewayv1.Gateway, routes []*traffic.Route,
) (parts []ingress.Host) {
	for _, gw := range gateways {
		for i := range gw.Spec.Listeners {
			if l := &gw.Spec.Listeners[i]; listenerName(l) == name && IsServed(gw) {
				parts = append(parts, hostOf(objects, gw, l, name))
			}
		}
	}
	for _, route := range slices.SortedFunc(slices.Values(routes), byAge) {
		var rules []ingress.Rule
		served := map[int32]bool{} // ports that already got the rules through another listener
		for _, parent := range Parents(objects, route) {
			if parent.Gateway == nil || !IsServed(parent.Gateway) {
				continue
			}
			for _, l := range parent.Listeners {
				if !slices.Contains(l.Names, name) || listenerFor(parent.Gateway, l.Port, name) != l.Listener {
					continue
				}
				part := hostOf(objects, parent.Gateway, l.Listener, name)
				if !served[l.Port] {
					if rules == nil {
						rules = Rules(objects, route)
					}
					part.Rules = rules
					served[l.Port] = true
				}
				parts = append(parts, part)
			}
		}
	}
	return parts
}

// byAge sorts routes oldest first. If two routes match the same requests, the older route wins.
func byAge(a, b *traffic.Route) int {
	older := a.GetCreationTimestamp().Compare(b.GetCreationTimestamp().Time)
	return cmp.Or(older, strings.Compare(a.GetNamespace(), b.GetNamespace()), strings.Compare(a.GetName(), b.GetName()))
}

// hostOf returns the Host that a listener serves for a name, without rules.
func hostOf(objects Objects, gw *gatewayv1.Gateway, l *gatewayv1.Listener, name string) ingress.Host {
	host := ingress.Host{Name: name, Port: l.Port, FallbackLimit: listenerName(l)}
	if l.Protocol == gatewayv1.HTTPSProtocolType {
		host.TLS = &ingress.TLS{Certificates: Certificates(objects, gw, l)}
	}
	return host
}

// Certificates returns the certificate Secrets of a listener, except those that the Gateway is not permitted to refer
// to.
func Certificates(objects Objects, gw *gatewayv1.Gateway, l *gatewayv1.Listener) (secrets []ingress.Secret) {
	for _, secret := range CertificateRefs(gw, l) {
		if Permitted(objects, gw, "Secret", secret.Namespace, secret.Name) {
			secrets = append(secrets, secret)
		}
	}
	return secrets
}

// CertificateRefs returns the Secrets that a listener refers to.
func CertificateRefs(gw *gatewayv1.Gateway, l *gatewayv1.Listener) (secrets []ingress.Secret) {
	if l.TLS == nil {
		return nil
	}
	for _, ref := range l.TLS.CertificateRefs {
		namespace := cmp.Or(string(ptr.Deref(ref.Namespace, "")), gw.Namespace)
		secrets = append(secrets, ingress.Secret{Namespace: namespace, Name: string(ref.Name)})
	}
	return secrets
}

// Secrets returns the namespace/name of each Secret that a Gateway refers to, sorted.
func Secrets(gw *gatewayv1.Gateway) (keys []string) {
	for i := range gw.Spec.Listeners {
		for _, secret := range CertificateRefs(gw, &gw.Spec.Listeners[i]) {
			keys = append(keys, secret.Namespace+"/"+secret.Name)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}
