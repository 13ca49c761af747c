package nodeapi

import (
	"cmp"
	"maps"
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

// nodeIfLabelsChanged returns the node's name if its labels have changed. The node may now run a router, and therefore
// need the router's Secrets.
func nodeIfLabelsChanged(c state.Change[*corev1.Node]) []string {
	if c.Old == nil || c.New == nil || maps.Equal(c.Old.Labels, c.New.Labels) {
		return nil
	}
	return []string{c.New.Name}
}

// routersForCluster returns all nodes with a router after a change of the cluster's settings, because the change may
// have enabled the router on some nodes.
func (h *Handler) routersForCluster(c state.Change[*object.Cluster]) []string {
	if c.StatusOnly() {
		return nil
	}
	return h.routerNodes()
}

// routersForSecret returns all nodes with a router if routers may need the changed Secret.
func (h *Handler) routersForSecret(c state.Change[*corev1.Secret]) []string {
	secret := cmp.Or(c.New, c.Old)
	if ui, ok := hosts.UISecret(h.Store.View()); ok && ui == state.KeyOf(secret) {
		return h.routerNodes()
	}
	if slices.Contains(hosts.TraefikSecrets(h.Store.View()), state.KeyOf(secret)) {
		return h.routerNodes()
	}
	key := state.KeyOf(secret).String()
	for range state.ListBy(h.Store.View(), tables.IngressesBySecret, key) {
		return h.routerNodes()
	}
	for range state.ListBy(h.Store.View(), tables.GatewaysBySecret, key) {
		return h.routerNodes()
	}
	return nil
}

// routersForIngress returns all nodes with a router if an Ingress has other Secrets, or another class.
func (h *Handler) routersForIngress(c state.Change[*networkingv1.Ingress]) []string {
	if c.Old == nil || c.New == nil || !slices.Equal(rules.Secrets(c.Old), rules.Secrets(c.New)) {
		return h.routerNodes()
	}
	before, _ := traffic.IngressClass(c.Old)
	if after, _ := traffic.IngressClass(c.New); after == before {
		return nil
	}
	return h.routerNodes()
}

// routersForGateway returns all nodes with a router if a change of a Gateway affects which Secrets it uses.
func (h *Handler) routersForGateway(c state.Change[*gatewayv1.Gateway]) []string {
	if c.Old != nil && c.New != nil && slices.Equal(gateway.Secrets(c.Old), gateway.Secrets(c.New)) {
		return nil
	}
	return h.routerNodes()
}

// routersForServer returns all nodes with a router if the web UI's URL has changed, since they may need its
// certificate.
func (h *Handler) routersForServer(c state.Change[*object.Server]) []string {
	if uiURLOf(c.Old) == uiURLOf(c.New) {
		return nil
	}
	return h.routerNodes()
}

func (h *Handler) routerNodes() (nodes []string) {
	for node := range hosts.Routers(h.Store.View()) {
		nodes = append(nodes, node.Name)
	}
	return nodes
}
