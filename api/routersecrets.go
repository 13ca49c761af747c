package api

import (
	"maps"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// relabelled returns the node's name if its labels have changed. It may now run a router, and so need Secrets.
func relabelled(c state.Change[*corev1.Node]) []string {
	if c.Old == nil || c.New == nil || maps.Equal(c.Old.Labels, c.New.Labels) {
		return nil
	}
	return []string{c.New.Name}
}

// routersAfterSettings returns all nodes with a router after a change of the cluster's settings, which may have given
// some of them their router.
func (a *API) routersAfterSettings(c state.Change[*object.Cluster]) []string {
	if c.StatusAlone() {
		return nil
	}
	return a.routerNodes()
}

// routersAfterClass returns all nodes with a router, since an IngressClass may affect which Secrets they need.
func (a *API) routersAfterClass(state.Change[*networkingv1.IngressClass]) []string {
	return a.routerNodes()
}

// routersAfterChoice returns all nodes with a router if an Ingress has switched to another class, since that may affect
// which Secrets they need.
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
