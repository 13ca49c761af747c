package traefik

import (
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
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
// requests. Traefik accepts that too, so its labels do not reject the commit.
func sharedRuleNotes(all []decode.Located) []object.Problem {
	const text = "has the same rule as %s, so only one of them gets these requests, usually the older one: " +
		"change the host name or the path"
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
			} else if areRivals(first, d) {
				found.Add(d.Title()+" "+first.Title(), func() object.Problem {
					return d.FieldProblem(object.CodeConflict, "spec.routes[0].match", text, check.ServiceTitle(first))
				})
			}
		}
	}
	return found.Notes()
}

// areRivals reports whether two routes belong to different services, and sharedHostProblems does not cover them.
func areRivals(a, b decode.Located) bool {
	isSameService := a.ID.Namespace == b.ID.Namespace && check.ComposeServiceOf(a) == check.ComposeServiceOf(b)
	return !isSameService && !(isHostSetting(a) && isHostSetting(b))
}

// isHostSetting reports whether a route comes from x-mainstay.host.
func isHostSetting(route decode.Located) bool {
	return route.IsFromCompose() && strings.HasSuffix(route.ID.Name, composeview.HostRouteSuffix)
}

// sharedHostProblems rejects the services that have the same x-mainstay.host. A tree does not show which of them is
// new, so each gets a problem.
func sharedHostProblems(all []decode.Located) (problems []object.Problem) {
	reject := func(d, other decode.Located, host string) {
		const text = "%s is also the host of %s: give each service a host of its own"
		p := d.FieldProblem(object.CodeConflict, "spec.routes[0].match", text, host, check.ServiceTitle(other))
		problems = append(problems, p)
	}
	owners := map[string]decode.Located{}
	for d, route := range manifest.OfType[*traefikapi.IngressRoute](all) {
		if !isHostSetting(d) {
			continue
		}
		for _, host := range traefikapi.RouteHosts(route) {
			if first, isTaken := owners[host]; isTaken {
				reject(first, d, host)
				reject(d, first, host)
				break
			}
			owners[host] = d
		}
	}
	return problems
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
