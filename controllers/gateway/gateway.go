// Package gateway writes the statuses of Gateway API objects and maintains the built-in GatewayClass. Package
// internal/ingress/gateway interprets the objects. The statuses are only for API clients: nodes receive Hosts, which
// package cluster/hosts builds. Start at reconcile.
package gateway

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// burst is the maximum number of statuses that one transaction changes.
const burst = 500

// singletonKey is the only key, because nearly every object affects the status of another.
var singletonKey = state.Key{Name: "gateways"}

// Controllers returns the controllers of the Gateway API.
func Controllers() []engine.Controller {
	return []engine.Controller{{
		Name: "gateway",
		Triggers: []engine.Trigger{
			engine.EachIgnoreStatus(engine.FixedKey[*gatewayv1.GatewayClass](singletonKey)),
			engine.EachIgnoreStatus(engine.FixedKey[*gatewayv1.Gateway](singletonKey)),
			engine.EachIgnoreStatus(engine.FixedKey[*gatewayv1.HTTPRoute](singletonKey)),
			engine.EachIgnoreStatus(engine.FixedKey[*gatewayv1.GRPCRoute](singletonKey)),
			engine.Each(engine.FixedKey[*gatewayv1.ReferenceGrant](singletonKey)),
			engine.Each(engine.FixedKey[*corev1.Namespace](singletonKey)),
			engine.EachIgnoreStatus(engine.FixedKey[*corev1.Service](singletonKey)),
			engine.Each(engine.FixedKey[*corev1.Secret](singletonKey)),
			engine.Each(engine.FixedKey[*corev1.Node](singletonKey)),
			engine.Each(engine.FixedKey[*object.Cluster](singletonKey)),
		},
		Reconcile: reconcile,
	}}
}

func reconcile(tx *state.Txn, _ state.Key, now time.Time) (time.Duration, error) {
	if tables.Level(tx) < object.KindFor[*gatewayv1.GatewayClass]().Since {
		return 0, nil
	}
	w := &statusWriter{tx: tx, now: now}
	if _, exists := state.Get[*gatewayv1.GatewayClass](tx, state.Key{Name: traffic.DefaultIngressClass}); !exists {
		tx.Create(traffic.BuiltInGatewayClass())
	}
	for class := range state.List[*gatewayv1.GatewayClass](tx, "") {
		next := class.DeepCopy()
		gateway.SetClassStatus(next, w.now)
		w.write(class, next, !equality.Semantic.DeepEqual(class.Status, next.Status))
	}
	attached := w.syncRoutes()
	if state.Len[*gatewayv1.Gateway](tx) > 0 {
		w.syncGateways(attached)
	}
	return w.again, nil
}

// statusWriter writes statuses that have changed, up to burst.
type statusWriter struct {
	tx      *state.Txn
	now     time.Time
	written int
	again   time.Duration // Soon if burst was reached before all changes were written
}

func (w *statusWriter) write(old, next object.Object, changed bool) {
	switch {
	case !changed || old.GetDeletionTimestamp() != nil:
	case w.written == burst:
		w.again = engine.Soon
	default:
		w.written++
		w.tx.SetStatus(next)
	}
}

// listenerKey identifies a listener of a Gateway.
type listenerKey struct {
	gateway state.Key
	name    gatewayv1.SectionName
}

// syncRoutes writes the statuses of all routes and returns the number of routes attached to each listener.
func (w *statusWriter) syncRoutes() map[listenerKey]int32 {
	attached := map[listenerKey]int32{}
	objects := hosts.Lookup(w.tx)
	for route := range hosts.Routes(w.tx) {
		parents := gateway.Parents(objects, route)
		counted := map[listenerKey]bool{} // two parentRefs may lead to the same listener
		for _, parent := range parents {
			for _, l := range parent.Listeners {
				key := listenerKey{state.KeyOf(parent.Gateway), l.Name}
				if !counted[key] {
					counted[key] = true
					attached[key]++
				}
			}
		}
		next, _ := traffic.RouteOf(route.DeepCopyObject().(object.Object))
		gateway.SetRouteStatus(objects, next, parents, w.now)
		w.write(route.Object, next.Object, !equality.Semantic.DeepEqual(route.Status, next.Status))
	}
	return attached
}

func (w *statusWriter) syncGateways(attached map[listenerKey]int32) {
	addresses := hosts.Addresses(w.tx)
	for gw := range state.List[*gatewayv1.Gateway](w.tx, "") {
		counts := map[gatewayv1.SectionName]int32{}
		for _, l := range gw.Spec.Listeners {
			counts[l.Name] = attached[listenerKey{state.KeyOf(gw), l.Name}]
		}
		next := gw.DeepCopy()
		gateway.SetStatus(hosts.Lookup(w.tx), next, counts, addresses, w.now)
		w.write(gw, next, !equality.Semantic.DeepEqual(gw.Status, next.Status))
	}
}
