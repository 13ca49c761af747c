//lint:file-ignore SA1019 Endpoints are deprecated, but repositories still declare them

package check

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// endpointsNotes returns a note for each Endpoints object whose addresses get no traffic.
func endpointsNotes(c *manifest.Compilation) (notes []object.Problem) {
	for d, e := range manifest.OfType[*corev1.Endpoints](c.All) {
		if len(e.Subsets) == 0 || e.Labels[discoveryv1.LabelSkipMirror] == "true" {
			continue
		}
		id := decode.Identity{Kind: "Service", Namespace: e.Namespace, Name: e.Name}
		if why := unroutedEndpoints(e, manifest.Find[*corev1.Service](&c.Objects, id)); why != "" {
			notes = append(notes, d.ProblemAt(object.CodeNoEffect, d.Pos, "", "gets no traffic: %s", why))
		}
	}
	return notes
}

// unroutedEndpoints returns why svc does not route to the Endpoints e, or "" if it does. svc may be nil.
func unroutedEndpoints(e *corev1.Endpoints, svc *corev1.Service) string {
	switch {
	case svc == nil:
		return "declare a Service of the same name, without a selector"
	case len(svc.Spec.Selector) > 0:
		return "its Service has a selector and routes to the selected Pods: remove the selector or these Endpoints"
	case svc.Spec.Type == corev1.ServiceTypeExternalName:
		return "its Service has the type ExternalName: change the type, or remove these Endpoints"
	case svc.Spec.ClusterIP == corev1.ClusterIPNone || len(svc.Spec.Ports) == 0:
		return "" // DNS needs no ports
	}
	for _, subset := range e.Subsets {
		for _, port := range subset.Ports {
			same := func(p corev1.ServicePort) bool { return p.Name == port.Name && p.Protocol == port.Protocol }
			if slices.ContainsFunc(svc.Spec.Ports, same) {
				return ""
			}
		}
	}
	first := svc.Spec.Ports[0]
	return fmt.Sprintf("a port must match the name and protocol of a Service port, such as %q and %s",
		first.Name, first.Protocol)
}
