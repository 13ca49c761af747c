// Package ingress writes the addresses of the router nodes into the status of each Ingress, and maintains the built-in
// IngressClass. Both are only for API clients: nodes receive Hosts, which package cluster/hosts builds. Start at
// reconcile.
package ingress

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// burst is the maximum number of Ingresses that one transaction changes.
const burst = 500

// singletonKey is the only key of the Ingress controller, because nearly all Ingresses have the same addresses.
var singletonKey = state.Key{Name: "ingresses"}

var builtInClassKey = state.Key{Name: traffic.DefaultIngressClass}

// Controllers returns the controllers of Ingresses and of their class.
func Controllers() []engine.Controller {
	return []engine.Controller{
		{
			Name: "ingress",
			Triggers: []engine.Trigger{
				engine.EachIgnoreStatus(engine.FixedKey[*networkingv1.Ingress](singletonKey)),
				engine.Each(engine.FixedKey[*networkingv1.IngressClass](singletonKey)),
				engine.Each(engine.FixedKey[*corev1.Node](singletonKey)),
				engine.Each(engine.FixedKey[*object.Cluster](singletonKey)),
			},
			Reconcile: reconcile,
		},
		{
			Name: "ingress-class",
			Triggers: []engine.Trigger{
				engine.Each(engine.FixedKey[*object.Cluster](builtInClassKey)),
				engine.Each(engine.FixedKey[*networkingv1.IngressClass](builtInClassKey)),
			},
			Reconcile: reconcileClass,
		},
	}
}

func reconcile(tx *state.Txn, _ state.Key, _ time.Time) (time.Duration, error) {
	if state.Len[*networkingv1.Ingress](tx) == 0 {
		return 0, nil
	}
	var addresses []networkingv1.IngressLoadBalancerIngress
	for _, address := range hosts.Addresses(tx) {
		addresses = append(addresses, networkingv1.IngressLoadBalancerIngress{IP: address})
	}
	serves := hosts.IngressFilter(tx)
	changed := 0
	for ing := range state.List[*networkingv1.Ingress](tx, "") {
		want := addresses
		if !serves(ing) {
			want = nil
		}
		if ing.DeletionTimestamp != nil || slices.EqualFunc(ing.Status.LoadBalancer.Ingress, want, sameIP) {
			continue
		}
		if changed == burst {
			return engine.Soon, nil
		}
		changed++
		ing = ing.DeepCopy()
		ing.Status.LoadBalancer.Ingress = want
		tx.SetStatus(ing)
	}
	return 0, nil
}

func sameIP(a, b networkingv1.IngressLoadBalancerIngress) bool { return a.IP == b.IP }

// reconcileClass creates the built-in IngressClass if it is missing, so that API clients see it. The class is the
// default unless Git declares another default.
func reconcileClass(tx *state.Txn, key state.Key, _ time.Time) (time.Duration, error) {
	if tables.Level(tx) < object.KindFor[*networkingv1.IngressClass]().Since {
		return 0, nil
	}
	isDefault := true
	for class := range state.List[*networkingv1.IngressClass](tx, "") {
		isDefault = isDefault && (class.Name == key.Name || !traffic.IsDefaultIngressClass(class))
	}
	class, exists := state.Get[*networkingv1.IngressClass](tx, key)
	switch {
	case !exists:
		class = traffic.BuiltInIngressClass()
		traffic.SetDefaultIngressClass(class, isDefault)
		tx.Create(class)
	case !tables.IsDeclared(tx, class) && traffic.IsDefaultIngressClass(class) != isDefault:
		class = class.DeepCopy()
		traffic.SetDefaultIngressClass(class, isDefault)
		tx.Update(class)
	}
	return 0, nil
}
