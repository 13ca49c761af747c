package cli

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// shownHosts is how many hostnames `status` shows.
const shownHosts = 5

// hosts returns the rows for the cluster's host names, or nil if there are none. Hosts with a certificate problem come
// first.
func (p *statusPrinter) hosts(names []ingress.Name) [][]cell {
	if len(names) == 0 {
		return nil
	}
	rank := func(name ingress.Name) int {
		if name.Certificate != nil && name.Certificate.Problem != "" {
			return 0
		}
		return 1
	}
	names = slices.Clone(names)
	slices.SortStableFunc(names, func(a, b ingress.Name) int { return rank(a) - rank(b) })
	var rows [][]cell
	for i, name := range names[:min(len(names), shownHosts)] {
		label := ""
		if i == 0 {
			label = "Hosts"
		}
		text := name.Name + " routes to " + p.servicesText(name.Targets)
		if len(name.Addresses) == 0 {
			text += " · not served by any node"
		}
		if name.Certificate != nil {
			text += " · certificate " + certificateText(name.Certificate)
		}
		rows = append(rows, []cell{{label, cyan}, {oneLine(text), certificateColour(name.Certificate)}})
	}
	if more := len(names) - shownHosts; more > 0 {
		rows = append(rows, plainCells("", fmt.Sprintf("… and %d more: `mainstay hosts`", more)))
	}
	return rows
}

// servicesText lists up to three distinct Services that a host routes to, and counts the rest.
func (p *statusPrinter) servicesText(routes []ingress.Target) string {
	const limit = 3
	var services []string
	for _, route := range routes {
		for _, service := range route.Services {
			service, _, _ = strings.Cut(service, ":")
			if service = knownAs[*corev1.Service](p.find, service); !slices.Contains(services, service) {
				services = append(services, service)
			}
		}
	}
	switch {
	case len(services) == 0:
		return "a redirect"
	case len(services) > limit:
		return strings.Join(services[:limit], ", ") + fmt.Sprintf(" and %d more", len(services)-limit)
	}
	return strings.Join(services, ", ")
}
