package nodeapi

import (
	"iter"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// routersIf returns a function that maps a change to all nodes with a router, if they may need other Secrets now.
func routersIf[T object.Object](h *Handler, matters func(state.Change[T]) bool) func(state.Change[T]) []string {
	return func(c state.Change[T]) (nodes []string) {
		if !matters(c) {
			return nil
		}
		for node := range hosts.Routers(h.Store.View()) {
			nodes = append(nodes, node.Name)
		}
		return nodes
	}
}

func anyChange[T object.Object](state.Change[T]) bool { return true }

// changesSettings reports whether the cluster's settings have changed, which may enable the router on some nodes.
func changesSettings(c state.Change[*object.Cluster]) bool { return !c.StatusOnly() }

// isRouterSecret reports whether routers may need the changed Secret.
func (h *Handler) isRouterSecret(c state.Change[*corev1.Secret]) bool {
	view, key := h.Store.View(), keyOf(c)
	return slices.Contains(hosts.PublicURLsOf(view).Secrets(), key) ||
		slices.Contains(hosts.TraefikSecrets(view), key) ||
		hasAny(state.ListBy(view, tables.IngressesBySecret, key.String())) ||
		hasAny(state.ListBy(view, tables.GatewaysBySecret, key.String()))
}

func hasAny[T any](all iter.Seq[T]) bool {
	for range all {
		return true
	}
	return false
}

// changesIngressSecrets reports whether an Ingress has other Secrets, or another class.
func changesIngressSecrets(c state.Change[*networkingv1.Ingress]) bool {
	if c.Old == nil || c.New == nil {
		return true
	}
	before, _ := traffic.IngressClass(c.Old)
	after, _ := traffic.IngressClass(c.New)
	return after != before || !slices.Equal(rules.Secrets(c.Old), rules.Secrets(c.New))
}

func changesGatewaySecrets(c state.Change[*gatewayv1.Gateway]) bool {
	return c.Old == nil || c.New == nil || !slices.Equal(gateway.Secrets(c.Old), gateway.Secrets(c.New))
}
