package nodeapi

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
)

// hostKind returns the networkKind for the hosts that routers serve. Hosts are computed from Ingresses, Gateways and
// routes. When one Ingress or route changes, only its own hosts are sent.
func hostKind() networkKind {
	return networkKind{
		name:   nodeproto.KindHost,
		follow: followHosts,
		refs:   func(r state.Reader) []nodeproto.NetworkRef { return hostRefs(slices.Collect(hosts.Keys(r))) },
		add: func(r state.Reader, ref nodeproto.NetworkRef, resp *nodeproto.NetworkResponse) bool {
			host, ok := hosts.Get(r, ref.Name)
			if ok {
				resp.Hosts = append(resp.Hosts, *host)
			}
			return ok
		},
	}
}

func followHosts(store *state.Store, from *state.Snapshot) networkFeed {
	t := &hostTracker{store: store, after: from.Version, ofRoutes: map[ingress.RouteRef][]string{}}
	for route := range hosts.Routes(from) {
		t.replace(route, gateway.Keys(route, hosts.Lookup(from).Gateway))
	}
	return mergeFeeds(
		hostFeed(t, hostsOfIngress),
		hostFeed(t, hostsOfClass),
		hostFeed(t, hostsOfRoute[*gatewayv1.HTTPRoute]),
		hostFeed(t, hostsOfRoute[*gatewayv1.GRPCRoute]),
		hostFeed(t, hostsOfGateway),
		hostFeed(t, hostsOfGrant),
		hostFeed(t, hostsOfNamespace),
		hostFeed(t, hostsOfServer),
		hostFeed(t, hostsOfIngressRoute),
		hostFeed(t, allHosts[*traefikapi.Middleware]),
		hostFeed(t, allHosts[*traefikapi.TLSOption]),
		hostFeed(t, allHosts[*traefikapi.TLSStore]),
	)
}

// hostTracker is what the feeds of hosts have in common.
type hostTracker struct {
	store *state.Store
	after state.Version // where the feeds start
	// ofRoutes has each route's host keys as of the last change to the route or its Gateway. If both change together,
	// this is the only way to tell which hosts the route has lost.
	ofRoutes map[ingress.RouteRef][]string
	allAt    state.Version // of the last change that allHosts has mapped
}

// hostFeed follows one kind. affected maps a change to the keys of hosts.
func hostFeed[T object.Object](t *hostTracker, affected func(*hostTracker, state.Change[T]) []string) networkFeed {
	return feedOf(state.Changes[T](t.store, t.after), func(c state.Change[T]) []nodeproto.NetworkRef {
		return hostRefs(affected(t, c))
	})
}

func hostsOfIngress(_ *hostTracker, c state.Change[*networkingv1.Ingress]) (keys []string) {
	if c.StatusOnly() {
		return nil
	}
	for _, ing := range versionsOf(c) {
		keys = append(keys, rules.Keys(ing)...)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// hostsOfClass maps a change of an IngressClass to all hosts, since any Ingress or IngressRoute may now have a
// different controller. Such changes are rare.
func hostsOfClass(t *hostTracker, _ state.Change[*networkingv1.IngressClass]) (keys []string) {
	for ing := range state.List[*networkingv1.Ingress](t.store.View(), "") {
		keys = append(keys, rules.Keys(ing)...)
	}
	for route := range state.List[*traefikapi.IngressRoute](t.store.View(), "") {
		keys = append(keys, rules.RouteKeys(route)...)
	}
	return slices.AppendSeq(keys, hosts.GatewayKeys(t.store.View())) // they may have rules of IngressRoutes
}

// replace records keys as the route's hosts. It returns both the previous and the new hosts.
func (t *hostTracker) replace(route *traffic.Route, keys []string) []string {
	id := ingress.RouteRef{
		Kind:      object.KindOf(route.Object).Kind,
		Namespace: route.GetNamespace(),
		Name:      route.GetName(),
	}
	both := slices.Concat(t.ofRoutes[id], keys)
	t.ofRoutes[id] = keys
	if len(keys) == 0 {
		delete(t.ofRoutes, id)
	}
	return both
}

// hostsOfRoute maps a change of an HTTPRoute or a GRPCRoute to its old and new hosts.
func hostsOfRoute[T object.Object](t *hostTracker, c state.Change[T]) []string {
	if c.StatusOnly() {
		return nil
	}
	if isNil(c.New) {
		route, _ := traffic.RouteOf(c.Old)
		return t.replace(route, nil)
	}
	route, _ := traffic.RouteOf(c.New)
	return t.replace(route, gateway.Keys(route, hosts.Lookup(t.store.View()).Gateway))
}

// hostsOfGateway maps a change of a Gateway to the old and new hosts of the Gateway and of all its routes.
func hostsOfGateway(t *hostTracker, c state.Change[*gatewayv1.Gateway]) (keys []string) {
	if c.StatusOnly() {
		return nil
	}
	for _, gw := range versionsOf(c) {
		keys = append(keys, gateway.ListenerKeys(gw)...)
	}
	view := t.store.View()
	for route := range hosts.RoutesOf(view, keyOf(c)) {
		keys = append(keys, t.replace(route, gateway.Keys(route, hosts.Lookup(view).Gateway))...)
	}
	return keys
}

// hostsOfGrant maps a change of a ReferenceGrant to the hosts of all Gateways, since any of them may now have a
// different certificate or backend. Such changes are rare.
func hostsOfGrant(t *hostTracker, _ state.Change[*gatewayv1.ReferenceGrant]) []string {
	return slices.Collect(hosts.GatewayKeys(t.store.View()))
}

// hostsOfNamespace maps a change of a Namespace's labels to the hosts of all Gateways, since listeners may select
// routes by those labels.
func hostsOfNamespace(t *hostTracker, c state.Change[*corev1.Namespace]) []string {
	if c.Old == nil || c.New == nil || maps.Equal(c.Old.Labels, c.New.Labels) {
		return nil
	}
	return slices.Collect(hosts.GatewayKeys(t.store.View()))
}

// hostsOfServer maps a change of one server's public URLs to the hosts of all such URLs, since another server may now
// decide.
func hostsOfServer(t *hostTracker, c state.Change[*object.Server]) []string {
	if !changesPublicURLs(c) {
		return nil
	}
	keys := slices.Concat(publicURLsOf(c.Old).Keys(), publicURLsOf(c.New).Keys())
	for server := range state.List[*object.Server](t.store.View(), "") {
		keys = append(keys, publicURLsOf(server).Keys()...)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// hostsOfIngressRoute maps a change of an IngressRoute to its old and new hosts. A rule that names no host is part of
// all hosts.
func hostsOfIngressRoute(t *hostTracker, c state.Change[*traefikapi.IngressRoute]) (keys []string) {
	for _, route := range versionsOf(c) {
		keys = append(keys, rules.RouteKeys(route)...)
	}
	if slices.Contains(keys, ingress.Key(ingress.AnyHost, rules.HTTPPort)) {
		keys = append(keys, allHosts(t, c)...)
	}
	return keys
}

// allHosts maps the first change of each transaction to all hosts. It is for kinds that any host may depend on.
func allHosts[T object.Object](t *hostTracker, c state.Change[T]) []string {
	if c.Version == t.allAt {
		return nil
	}
	t.allAt = c.Version
	return slices.Collect(hosts.Keys(t.store.View()))
}

func changesPublicURLs(c state.Change[*object.Server]) bool {
	return publicURLsOf(c.Old) != publicURLsOf(c.New)
}

// publicURLsOf returns the URLs of a server, which may be nil.
func publicURLsOf(server *object.Server) hosts.PublicURLs {
	if server == nil {
		return hosts.PublicURLs{}
	}
	return hosts.PublicURLs{UI: server.Spec.UIURL, Webhook: server.Spec.WebhookURL}
}

func hostRefs(keys []string) (refs []nodeproto.NetworkRef) {
	for _, key := range keys {
		refs = append(refs, nodeproto.NetworkRef{Kind: nodeproto.KindHost, Name: key})
	}
	return refs
}
