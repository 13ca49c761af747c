package cli

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// hosts describes the cluster's host names. Those with a certificate problem come first.
func (p *statusPrinter) hosts(names []ingress.Name) []cell {
	hasProblem := func(name ingress.Name) bool { return name.Certificate != nil && name.Certificate.Problem != "" }
	return cellsOf(preferring(names, hasProblem), shownItems, "mainstay hosts", func(name ingress.Name) cell {
		text := name.Name + " routes to " + p.servicesText(name.Targets)
		if len(name.Addresses) == 0 {
			text += " · not served by any node"
		}
		if name.Certificate != nil {
			text += " · certificate " + certificateText(name.Certificate)
		}
		return certificateColour(name.Certificate).cell(oneLine(text))
	})
}

// servicesText lists up to three distinct Services that a host routes to, and counts the rest.
func (p *statusPrinter) servicesText(routes []ingress.Target) string {
	var services []string
	for _, route := range routes {
		for _, service := range route.Services {
			service, _, _ = strings.Cut(service, ":")
			service = knownAs[*corev1.Service](p.find, service)
			if !slices.Contains(services, service) {
				services = append(services, service)
			}
		}
	}
	return cmp.Or(object.FirstFew(services), "a redirect")
}
