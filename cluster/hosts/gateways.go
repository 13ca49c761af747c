package hosts

import (
	"iter"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// snapshotObjects looks up, in a snapshot, the objects that Gateways and routes refer to.
type snapshotObjects struct{ state.Reader }

// Lookup adapts a snapshot to the interface that package gateway reads from.
func Lookup(r state.Reader) gateway.Objects { return snapshotObjects{r} }

func (o snapshotObjects) Gateway(namespace, name string) *gatewayv1.Gateway {
	return get[*gatewayv1.Gateway](o, namespace, name)
}

func (o snapshotObjects) Namespace(name string) *corev1.Namespace {
	return get[*corev1.Namespace](o, "", name)
}

func (o snapshotObjects) Service(namespace, name string) *corev1.Service {
	return get[*corev1.Service](o, namespace, name)
}

func (o snapshotObjects) Secret(namespace, name string) *corev1.Secret {
	return get[*corev1.Secret](o, namespace, name)
}

func (o snapshotObjects) Grants(namespace string) iter.Seq[*gatewayv1.ReferenceGrant] {
	return state.List[*gatewayv1.ReferenceGrant](o, namespace)
}

func get[T object.Object](r state.Reader, namespace, name string) T {
	found, _ := state.Get[T](r, state.Key{Namespace: namespace, Name: name})
	return found
}

// Routes yields all HTTPRoutes and GRPCRoutes.
func Routes(r state.Reader) iter.Seq[*traffic.Route] {
	return routes(state.List[*gatewayv1.HTTPRoute](r, ""), state.List[*gatewayv1.GRPCRoute](r, ""))
}

func routes(http iter.Seq[*gatewayv1.HTTPRoute], grpc iter.Seq[*gatewayv1.GRPCRoute]) iter.Seq[*traffic.Route] {
	return func(yield func(*traffic.Route) bool) {
		for o := range http {
			if route, _ := traffic.RouteOf(o); !yield(route) {
				return
			}
		}
		for o := range grpc {
			if route, _ := traffic.RouteOf(o); !yield(route) {
				return
			}
		}
	}
}

// gatewayParts returns what Gateways and routes contribute to the Hosts of a name.
func gatewayParts(r state.Reader, name string) []ingress.Host {
	if state.Len[*gatewayv1.Gateway](r) == 0 {
		return nil
	}
	matching := map[object.Object]*traffic.Route{} // deduplicates routes with several host names
	add := func(name string) {
		byHost := routes(state.ListBy(r, tables.HTTPRoutesByHost, name), state.ListBy(r, tables.GRPCRoutesByHost, name))
		for route := range byHost {
			matching[route.Object] = route
		}
	}
	add(name)
	for broader := range ingress.BroaderHosts(name) { // a listener may narrow a route's wildcard to this name
		add(broader)
	}
	gateways := slices.Collect(state.List[*gatewayv1.Gateway](r, ""))
	return gateway.Parts(Lookup(r), name, gateways, slices.Collect(maps.Values(matching)))
}

// GatewayKeys yields the Host keys of all Gateways and their routes. Keys may repeat, and Get may find no Host for some
// of them.
func GatewayKeys(r state.Reader) iter.Seq[string] {
	var keys []string
	for gw := range state.List[*gatewayv1.Gateway](r, "") {
		keys = append(keys, gateway.ListenerKeys(gw)...)
	}
	for route := range Routes(r) {
		keys = append(keys, gateway.Keys(route, Lookup(r).Gateway)...)
	}
	return slices.Values(keys)
}

// RoutesOf yields the routes that name a Gateway.
func RoutesOf(r state.Reader, gw state.Key) iter.Seq[*traffic.Route] {
	return routes(
		state.ListBy(r, tables.HTTPRoutesByGateway, gw.String()),
		state.ListBy(r, tables.GRPCRoutesByGateway, gw.String()),
	)
}

// gatewaySecrets returns the Secrets that Gateways may use.
func gatewaySecrets(r state.Reader) (keys []state.Key) {
	for gw := range state.List[*gatewayv1.Gateway](r, "") {
		for i := range gw.Spec.Listeners {
			for _, secret := range gateway.Certificates(Lookup(r), gw, &gw.Spec.Listeners[i]) {
				keys = append(keys, state.Key{Namespace: secret.Namespace, Name: secret.Name})
			}
		}
	}
	return keys
}
