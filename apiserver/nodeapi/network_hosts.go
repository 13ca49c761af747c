package nodeapi

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/addon/traefik/traefikapi"
	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
)

// hostKind returns the networkKind for the hosts that routers serve. Hosts are computed from Ingresses, Gateways and
// routes. When one Ingress or route changes, only its own hosts are sent.
func hostKind() networkKind {
	return networkKind{
		name: nodeproto.KindHost,
		follow: func(store *state.Store, from *state.Snapshot) networkFeed {
			known := routeHostsOf(from)
			return mergeFeeds(
				feedOf(state.Changes[*networkingv1.Ingress](store, from.Version), hostsOfIngress),
				feedOf(state.Changes[*networkingv1.IngressClass](store, from.Version), hostsOfClass(store)),
				routeFeed[*gatewayv1.HTTPRoute](store, from, known),
				routeFeed[*gatewayv1.GRPCRoute](store, from, known),
				feedOf(state.Changes[*gatewayv1.Gateway](store, from.Version), hostsOfGateway(store, known)),
				feedOf(state.Changes[*gatewayv1.ReferenceGrant](store, from.Version), hostsOfGrant(store)),
				feedOf(state.Changes[*corev1.Namespace](store, from.Version), hostsOfNamespace(store)),
				feedOf(state.Changes[*object.Server](store, from.Version), hostsOfServer(store)),
				feedOf(state.Changes[*traefikapi.IngressRoute](store, from.Version), hostsOfIngressRoute(store)),
				feedOf(state.Changes[*traefikapi.Middleware](store, from.Version),
					allHosts[*traefikapi.Middleware](store)),
				feedOf(state.Changes[*traefikapi.TLSOption](store, from.Version),
					allHosts[*traefikapi.TLSOption](store)),
				feedOf(state.Changes[*traefikapi.TLSStore](store, from.Version), allHosts[*traefikapi.TLSStore](store)),
			)
		},
		refs: func(r state.Reader) []nodeproto.NetworkRef { return hostRefs(hosts.Keys(r)) },
		add: func(r state.Reader, ref nodeproto.NetworkRef, resp *nodeproto.NetworkResponse) bool {
			host, ok := hosts.Get(r, ref.Name)
			if ok {
				resp.Hosts = append(resp.Hosts, *host)
			}
			return ok
		},
	}
}

func hostRef(key string) nodeproto.NetworkRef {
	return nodeproto.NetworkRef{Kind: nodeproto.KindHost, Name: key}
}

func hostsOfIngress(c state.Change[*networkingv1.Ingress]) (refs []nodeproto.NetworkRef) {
	if c.StatusOnly() {
		return nil
	}
	for _, ing := range []*networkingv1.Ingress{c.Old, c.New} {
		if ing == nil {
			continue
		}
		for _, key := range rules.Keys(ing) {
			if ref := hostRef(key); !slices.Contains(refs, ref) {
				refs = append(refs, ref)
			}
		}
	}
	return refs
}

// hostsOfClass maps a change of an IngressClass to all hosts, since any Ingress or IngressRoute may now have a
// different controller. Such changes are rare.
func hostsOfClass(store *state.Store) func(state.Change[*networkingv1.IngressClass]) []nodeproto.NetworkRef {
	return func(state.Change[*networkingv1.IngressClass]) (refs []nodeproto.NetworkRef) {
		for ing := range state.List[*networkingv1.Ingress](store.View(), "") {
			for _, key := range rules.Keys(ing) {
				refs = append(refs, hostRef(key))
			}
		}
		for route := range state.List[*traefikapi.IngressRoute](store.View(), "") {
			refs = append(refs, hostRefs(slices.Values(rules.RouteKeys(route)))...)
		}
		return append(refs, hostRefs(hosts.GatewayKeys(store.View()))...) // they may have rules of IngressRoutes
	}
}

// routeHosts records each route's host keys as of the last change to the route or its Gateway. If both change together,
// this is the only way to tell which hosts the route has lost.
type routeHosts map[ingress.RouteRef][]string

func routeHostsOf(r state.Reader) routeHosts {
	known := routeHosts{}
	for route := range hosts.Routes(r) {
		known.replace(route, gateway.Keys(route, hosts.Lookup(r).Gateway))
	}
	return known
}

// replace records keys as the route's hosts. It returns both the previous and the new hosts.
func (h routeHosts) replace(route *traffic.Route, keys []string) []nodeproto.NetworkRef {
	id := ingress.RouteRef{
		Kind:      object.KindOf(route.Object).Kind,
		Namespace: route.GetNamespace(),
		Name:      route.GetName(),
	}
	refs := hostRefs(slices.Values(slices.Concat(h[id], keys)))
	h[id] = keys
	if len(keys) == 0 {
		delete(h, id)
	}
	return refs
}

// routeFeed returns a feed of the hosts affected by changes of HTTPRoutes or GRPCRoutes.
func routeFeed[T object.Object](store *state.Store, from *state.Snapshot, known routeHosts) networkFeed {
	return feedOf(state.Changes[T](store, from.Version), func(c state.Change[T]) []nodeproto.NetworkRef {
		if c.StatusOnly() {
			return nil
		}
		if any(c.New) == any(*new(T)) {
			route, _ := traffic.RouteOf(c.Old)
			return known.replace(route, nil)
		}
		route, _ := traffic.RouteOf(c.New)
		return known.replace(route, gateway.Keys(route, hosts.Lookup(store.View()).Gateway))
	})
}

// hostsOfGateway maps a change of a Gateway to the old and new hosts of the Gateway and of all its routes.
func hostsOfGateway(
	store *state.Store, known routeHosts,
) func(state.Change[*gatewayv1.Gateway]) []nodeproto.NetworkRef {
	return func(c state.Change[*gatewayv1.Gateway]) (refs []nodeproto.NetworkRef) {
		if c.StatusOnly() {
			return nil
		}
		for _, gw := range []*gatewayv1.Gateway{c.Old, c.New} {
			if gw != nil {
				refs = append(refs, hostRefs(slices.Values(gateway.ListenerKeys(gw)))...)
			}
		}
		view := store.View()
		for route := range hosts.RoutesOf(view, state.KeyOf(cmp.Or(c.New, c.Old))) {
			refs = append(refs, known.replace(route, gateway.Keys(route, hosts.Lookup(view).Gateway))...)
		}
		return refs
	}
}

// hostsOfGrant maps a change of a ReferenceGrant to the hosts of all Gateways, since any of them may now have a
// different certificate or backend. Such changes are rare.
func hostsOfGrant(store *state.Store) func(state.Change[*gatewayv1.ReferenceGrant]) []nodeproto.NetworkRef {
	return func(state.Change[*gatewayv1.ReferenceGrant]) []nodeproto.NetworkRef {
		return hostRefs(hosts.GatewayKeys(store.View()))
	}
}

// hostsOfNamespace maps a change of a Namespace's labels to the hosts of all Gateways, since listeners may select
// routes by those labels.
func hostsOfNamespace(store *state.Store) func(state.Change[*corev1.Namespace]) []nodeproto.NetworkRef {
	return func(c state.Change[*corev1.Namespace]) []nodeproto.NetworkRef {
		if c.Old == nil || c.New == nil || maps.Equal(c.Old.Labels, c.New.Labels) {
			return nil
		}
		return hostRefs(hosts.GatewayKeys(store.View()))
	}
}

// hostsOfServer maps a change of the web UI's URL on one server to the hosts of all such URLs, since another server may
// now decide.
func hostsOfServer(store *state.Store) func(state.Change[*object.Server]) []nodeproto.NetworkRef {
	return func(c state.Change[*object.Server]) []nodeproto.NetworkRef {
		if uiURLOf(c.Old) == uiURLOf(c.New) {
			return nil
		}
		keys := slices.Concat(hosts.UIKeys(uiURLOf(c.Old)), hosts.UIKeys(uiURLOf(c.New)))
		for server := range state.List[*object.Server](store.View(), "") {
			keys = append(keys, hosts.UIKeys(server.Spec.UIURL)...)
		}
		slices.Sort(keys)
		return hostRefs(slices.Values(slices.Compact(keys)))
	}
}

// uiURLOf returns the web UI's URL on a server, which may be nil.
func uiURLOf(server *object.Server) string {
	if server == nil {
		return ""
	}
	return server.Spec.UIURL
}

func hostRefs(keys iter.Seq[string]) (refs []nodeproto.NetworkRef) {
	for key := range keys {
		refs = append(refs, hostRef(key))
	}
	return refs
}
