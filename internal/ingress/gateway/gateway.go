// Package gateway interprets Gateway API objects: it works out which listeners a route attaches to, which Hosts the
// routers serve as a result, and the status of each object. It is pure and does not use the store. Start at Parents.
package gateway

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// Objects looks up the objects that Gateways and routes refer to. Every method except Grants returns nil if the object
// does not exist.
type Objects interface {
	Gateway(namespace, name string) *gatewayv1.Gateway
	Namespace(name string) *corev1.Namespace
	Service(namespace, name string) *corev1.Service
	Secret(namespace, name string) *corev1.Secret
	Grants(namespace string) iter.Seq[*gatewayv1.ReferenceGrant]
}

// Parent is the result of resolving one of a route's parentRefs.
type Parent struct {
	Ref       gatewayv1.ParentReference
	Gateway   *gatewayv1.Gateway // nil if the Gateway does not exist
	Listeners []AttachedListener // empty unless Reason is RouteReasonAccepted
	Reason    gatewayv1.RouteConditionReason
	Message   string
}

// AttachedListener is a listener that a route is attached to.
type AttachedListener struct {
	*gatewayv1.Listener
	Names []string // the Host names that the route serves on this listener
}

// Parents resolves each of a route's parentRefs.
func Parents(objects Objects, route *traffic.Route) []Parent {
	parents := make([]Parent, len(route.Parents))
	for i, ref := range route.Parents {
		parents[i] = attach(objects, route, ref)
	}
	return parents
}

func attach(objects Objects, route *traffic.Route, ref gatewayv1.ParentReference) Parent {
	p := Parent{Ref: ref}
	target := gatewayOf(route, &ref)
	gatewayName := "Gateway " + target.String()
	reject := func(reason gatewayv1.RouteConditionReason, message string) Parent {
		p.Reason = reason
		p.Message = message
		return p
	}
	p.Gateway = objects.Gateway(target.Namespace, target.Name)
	if p.Gateway == nil {
		return reject(gatewayv1.RouteReasonNoMatchingParent, gatewayName+" not found")
	}
	listeners := selectedListeners(p.Gateway, &ref)
	if len(listeners) == 0 {
		return reject(gatewayv1.RouteReasonNoMatchingParent,
			gatewayName+" has no listener with this sectionName and port")
	}
	listeners = slices.DeleteFunc(listeners, func(l *gatewayv1.Listener) bool {
		return !allowsRoute(objects, p.Gateway, l, route)
	})
	if len(listeners) == 0 {
		return reject(gatewayv1.RouteReasonNotAllowedByListeners,
			"allowedRoutes of "+gatewayName+" allows no "+kindOf(route)+" from namespace "+route.GetNamespace())
	}
	for _, l := range listeners {
		if names := commonNames(listenerName(l), route.Hostnames); len(names) > 0 {
			p.Listeners = append(p.Listeners, AttachedListener{l, names})
		}
	}
	if len(p.Listeners) == 0 {
		return reject(gatewayv1.RouteReasonNoMatchingListenerHostname,
			"no listener of "+gatewayName+" matches spec.hostnames")
	}
	p.Reason = gatewayv1.RouteReasonAccepted
	return p
}

func kindOf(route *traffic.Route) string { return object.KindOf(route.Object).Kind }

// gatewayOf returns the namespace and name of the Gateway that a route refers to.
func gatewayOf(route *traffic.Route, ref *gatewayv1.ParentReference) types.NamespacedName {
	namespace := cmp.Or(string(ptr.Deref(ref.Namespace, "")), route.GetNamespace())
	return types.NamespacedName{Namespace: namespace, Name: string(ref.Name)}
}

// GatewaysOf returns the namespace/name of each Gateway that a route refers to.
func GatewaysOf(route *traffic.Route) (keys []string) {
	for i := range route.Parents {
		keys = append(keys, gatewayOf(route, &route.Parents[i]).String())
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// selectedListeners returns the listeners of a Gateway that a parentRef selects.
func selectedListeners(gw *gatewayv1.Gateway, ref *gatewayv1.ParentReference) (listeners []*gatewayv1.Listener) {
	for i := range gw.Spec.Listeners {
		l := &gw.Spec.Listeners[i]
		if ptr.Deref(ref.SectionName, l.Name) == l.Name && ptr.Deref(ref.Port, l.Port) == l.Port {
			listeners = append(listeners, l)
		}
	}
	return listeners
}

// allowsRoute reports whether a listener's allowedRoutes permit a route to attach.
func allowsRoute(objects Objects, gw *gatewayv1.Gateway, l *gatewayv1.Listener, route *traffic.Route) bool {
	kind := gatewayv1.Kind(kindOf(route))
	if !slices.ContainsFunc(kindsOf(l), func(k gatewayv1.RouteGroupKind) bool { return k.Kind == kind }) {
		return false
	}
	allowed := ptr.Deref(ptr.Deref(l.AllowedRoutes, gatewayv1.AllowedRoutes{}).Namespaces, gatewayv1.RouteNamespaces{})
	switch ptr.Deref(allowed.From, gatewayv1.NamespacesFromSame) {
	case gatewayv1.NamespacesFromAll:
		return true
	case gatewayv1.NamespacesFromSelector:
		selector, err := metav1.LabelSelectorAsSelector(allowed.Selector)
		return err == nil && selector.Matches(labelsOf(objects, route.GetNamespace()))
	}
	return route.GetNamespace() == gw.Namespace
}

// labelsOf returns the labels of a namespace, including the name label that Kubernetes adds to every namespace.
func labelsOf(objects Objects, namespace string) labels.Set {
	set := labels.Set{corev1.LabelMetadataName: namespace}
	if ns := objects.Namespace(namespace); ns != nil {
		set = labels.Merge(ns.Labels, set)
	}
	return set
}

// kindsOf returns the kinds of routes that a listener accepts.
func kindsOf(l *gatewayv1.Listener) []gatewayv1.RouteGroupKind {
	group := new(gatewayv1.Group(gatewayv1.GroupName))
	if l.AllowedRoutes == nil || len(l.AllowedRoutes.Kinds) == 0 {
		return []gatewayv1.RouteGroupKind{{Group: group, Kind: "HTTPRoute"}, {Group: group, Kind: "GRPCRoute"}}
	}
	kinds := make([]gatewayv1.RouteGroupKind, len(l.AllowedRoutes.Kinds))
	for i, k := range l.AllowedRoutes.Kinds {
		kinds[i] = gatewayv1.RouteGroupKind{Group: group, Kind: k.Kind}
	}
	return kinds
}

// hostName converts a hostname to the name of a Host. "" becomes AnyHost.
func hostName(hostname gatewayv1.Hostname) string {
	name := strings.ToLower(string(hostname))
	if strings.HasPrefix(name, "*.") {
		return "*" + name // "**." matches one or more labels
	}
	return cmp.Or(name, ingress.AnyHost)
}

func listenerName(l *gatewayv1.Listener) string { return hostName(ptr.Deref(l.Hostname, "")) }

// HostsOf returns the names of the Hosts that a route contributes to if its listeners have no hostnames.
func HostsOf(route *traffic.Route) []string { return commonNames(ingress.AnyHost, route.Hostnames) }

// commonNames returns the intersection of a listener's hostname and a route's hostnames.
func commonNames(listenerHost string, hostnames []gatewayv1.Hostname) (names []string) {
	if len(hostnames) == 0 {
		return []string{listenerHost}
	}
	for _, hostname := range hostnames {
		name := hostName(hostname)
		switch {
		case covers(listenerHost, name):
			names = append(names, name)
		case covers(name, listenerHost):
			names = append(names, listenerHost)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// covers reports whether the Host name matches every name that other matches.
func covers(name, other string) bool {
	parent, wildcard := strings.CutPrefix(name, "**")
	isSubdomain := wildcard && strings.HasSuffix(strings.TrimLeft(other, "*"), parent)
	return name == other || name == ingress.AnyHost || isSubdomain
}

// listenerFor returns the Gateway's listener that handles requests for a host name on a port. If several listeners
// match, the most specific hostname wins.
func listenerFor(gw *gatewayv1.Gateway, port int32, name string) (best *gatewayv1.Listener) {
	for i := range gw.Spec.Listeners {
		l := &gw.Spec.Listeners[i]
		moreSpecific := best == nil || covers(listenerName(best), listenerName(l))
		if l.Port == port && covers(listenerName(l), name) && moreSpecific {
			best = l
		}
	}
	return best
}

// Permitted reports whether from may refer to the object with the given kind, namespace and name. A reference across
// namespaces requires a ReferenceGrant.
func Permitted(objects Objects, from object.Object, kind, namespace, name string) bool {
	if from.GetNamespace() == namespace {
		return true
	}
	for grant := range objects.Grants(namespace) {
		fromAllowed := slices.ContainsFunc(grant.Spec.From, func(f gatewayv1.ReferenceGrantFrom) bool {
			return f.Group == gatewayv1.GroupName && string(f.Kind) == object.KindOf(from).Kind &&
				string(f.Namespace) == from.GetNamespace()
		})
		if fromAllowed && slices.ContainsFunc(grant.Spec.To, func(t gatewayv1.ReferenceGrantTo) bool {
			return t.Group == "" && string(t.Kind) == kind && (t.Name == nil || string(*t.Name) == name)
		}) {
			return true
		}
	}
	return false
}
