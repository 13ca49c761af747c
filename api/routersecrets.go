package api

import (
	"maps"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// relabelled returns a node whose labels have changed: it may run a router now, which needs Secrets.
func relabelled(c state.Change[*corev1.Node]) []string {
	if c.Old == nil || c.New == nil || maps.Equal(c.Old.Labels, c.New.Labels) {
		return nil
	}
	return []string{c.New.Name}
}

// routersAfterSettings returns the nodes that may have got a router by a change of the cluster's settings.
func (a *API) routersAfterSettings(c state.Change[*object.Cluster]) []string {
	if c.StatusAlone() {
		return nil
	}
	return a.routerNodes()
}

// routersAfterClass returns the nodes whose routers may need other Secrets after a change of an IngressClass.
func (a *API) routersAfterClass(state.Change[*networkingv1.IngressClass]) []string {
	return a.routerNodes()
}

// routersAfterChoice returns the nodes whose routers may need other Secrets because an Ingress names another class.
func (a *API) routersAfterChoice(c state.Change[*networkingv1.Ingress]) []string {
	if c.Old == nil || c.New == nil {
		return nil
	}
	before, _ := object.IngressClass(c.Old)
	if now, _ := object.IngressClass(c.New); now == before {
		return nil
	}
	return a.routerNodes()
}
