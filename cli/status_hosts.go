package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/ingress"
)

// shownHosts is how many names `status` shows.
const shownHosts = 5

// hosts returns the rows for the cluster's host names, or nil if there are none. Hosts with a certificate problem come
// first.
func (p *statusPrinter) hosts(names []ingress.Name) [][]cell {
	if len(names) == 0 {
		return nil
	}
	bad := func(name ingress.Name) int {
		if name.Certificate != nil && name.Certificate.Problem != "" {
			return 0
		}
		return 1
	}
	names = slices.Clone(names)
	slices.SortStableFunc(names, func(a, b ingress.Name) int { return bad(a) - bad(b) })
	var rows [][]cell
	for i, name := range names[:min(len(names), shownHosts)] {
		label := ""
		if i == 0 {
			label = "Hosts"
		}
		text := name.Name + " leads to " + servicesText(name.Leads)
		if len(name.Addresses) == 0 {
			text += " · no node serves it"
		}
		if name.Certificate != nil {
			text += " · certificate " + certificateText(name.Certificate)
		}
		rows = append(rows, []cell{{label, cyan}, {oneLine(text), certificateColour(name.Certificate)}})
	}
	if more := len(names) - shownHosts; more > 0 {
		rows = append(rows, plain("", fmt.Sprintf("… and %d more: `mainstay hosts`", more)))
	}
	return rows
}

// servicesText lists up to three distinct Services that a host routes to, and counts the rest.
func servicesText(leads []ingress.Lead) string {
	const shown = 3
	var services []string
	for _, lead := range leads {
		for _, service := range lead.Services {
			service, _, _ = strings.Cut(service, ":")
			if !slices.Contains(services, service) {
				services = append(services, service)
			}
		}
	}
	switch {
	case len(services) == 0:
		return "another address"
	case len(services) > shown:
		return strings.Join(services[:shown], ", ") + fmt.Sprintf(" and %d more", len(services)-shown)
	}
	return strings.Join(services, ", ")
}
