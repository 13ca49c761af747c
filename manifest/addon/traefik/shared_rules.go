package traefik

import (
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/check"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// routedRequests are the requests that one rule matches on one entry point.
type routedRequests struct {
	rule, entryPoint string
	priority         int64
}

// sharedRuleNotes returns notes on Compose services that have the same host name or rule. Only one of them gets the
// requests. Traefik accepts that too, so the commit is not rejected.
func sharedRuleNotes(all []decode.Located) []object.Problem {
	const text = "has the same rule as %s, so only one of them gets these requests: change the host name or the path"
	var found manifest.NoteGroups
	owners := map[routedRequests]decode.Located{}
	for _, d := range all {
		route, ok := d.Object.(*traefikapi.IngressRoute)
		if !ok || check.ComposeServiceOf(d) == "" {
			continue
		}
		for _, requests := range requestsOf(route) {
			first, taken := owners[requests]
			if !taken {
				owners[requests] = d
			} else if first.ID.Namespace != d.ID.Namespace ||
				check.ComposeServiceOf(first) != check.ComposeServiceOf(d) {
				found.Add(d.Title()+" "+first.Title(), func() object.Problem {
					return d.FieldProblem(object.CodeConflict, "spec.routes[0].match", text, check.ServiceTitle(first))
				})
			}
		}
	}
	return found.Notes()
}

func requestsOf(r *traefikapi.IngressRoute) (all []routedRequests) {
	for _, route := range r.Spec.Routes {
		rules := []string{route.Match}
		if !strings.ContainsAny(route.Match, "&!") { // a list of hosts
			rules = strings.Split(route.Match, "||")
		}
		for _, rule := range rules {
			for _, entryPoint := range r.Spec.EntryPoints {
				all = append(all, routedRequests{strings.TrimSpace(rule), entryPoint, route.Priority})
			}
		}
	}
	return all
}
