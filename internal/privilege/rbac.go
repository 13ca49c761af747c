package privilege

import (
	"maps"
	"slices"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// sensitiveResources are the core resources and verbs that give access to Secrets or containers.
var sensitiveResources = []struct {
	name, access string
	verbs        []string
}{
	{"secrets", "reading Secrets", []string{"get", "list", "watch"}},
	{"pods/exec", "exec in Pods", []string{"get", "create"}},
	{"pods/attach", "attaching to Pods", []string{"get", "create"}},
	{"pods/portforward", "port forwarding to Pods", []string{"get", "create"}},
	{"pods/ephemeralcontainers", "debug containers in Pods", []string{"patch", "update"}},
	{"pods/proxy", "the proxy to Pods", proxyVerbs},
	{"services/proxy", "the proxy to Services", proxyVerbs},
	{"nodes/proxy", "the proxy to nodes", proxyVerbs},
}

var proxyVerbs = []string{"get", "create", "update", "patch", "delete"}

// ruleGrants returns the access to sensitiveResources that a role's rules allow.
func ruleGrants(rules []rbacv1.PolicyRule) (grants []Grant) {
	for i, rule := range rules {
		if !matchesAny(rule.APIGroups, "") {
			continue
		}
		field := Path{}.Item("rules", i)
		for _, r := range sensitiveResources {
			_, subresource, _ := strings.Cut(r.name, "/")
			if !matchesAny(rule.Resources, r.name, "*/"+subresource) || !matchesAny(rule.Verbs, r.verbs...) {
				continue
			}
			all := "allows " + r.access
			if len(rule.ResourceNames) == 0 {
				grants = append(grants, Grant{Message: all, Field: field})
			}
			for _, name := range rule.ResourceNames {
				grants = append(grants, Grant{Message: all + " named " + name, Broader: all, Field: field})
			}
		}
	}
	return grants
}

// matchesAny reports whether a list of a rule has the wildcard or one of the wanted values.
func matchesAny(list []string, wanted ...string) bool {
	return slices.ContainsFunc(list, func(item string) bool { return item == "*" || slices.Contains(wanted, item) })
}

// clusterRoleGrants also covers aggregation, by which a role gets the rules of others without listing them.
func clusterRoleGrants(role *rbacv1.ClusterRole) (grants []Grant) {
	if role.AggregationRule != nil {
		for i, selector := range role.AggregationRule.ClusterRoleSelectors {
			grants = append(grants, Grant{
				Message: "gets the rules of the ClusterRoles that match " + metav1.FormatLabelSelector(&selector),
				Field:   Path{"aggregationRule"}.Item("clusterRoleSelectors", i),
			})
		}
		return grants
	}
	grants = ruleGrants(role.Rules)
	if len(grants) == 0 {
		return nil
	}
	for _, label := range slices.Sorted(maps.Keys(role.Labels)) {
		if _, target, ok := strings.Cut(label, "aggregate-to-"); ok {
			field := Path{"metadata", "labels", label}
			grants = append(grants, Grant{Message: "adds its rules to the ClusterRole " + target, Field: field})
		}
	}
	return grants
}

func bindingGrants(role rbacv1.RoleRef, subjects []rbacv1.Subject) (grants []Grant) {
	for i, s := range subjects {
		subject := s.Kind + " " + strings.TrimPrefix(s.Namespace+"/"+s.Name, "/")
		grants = append(grants, Grant{
			Message: "grants " + role.Kind + " " + role.Name + " to " + subject,
			Field:   Path{}.Item("subjects", i),
			Quotes:  Path{"roleRef"},
		})
	}
	return grants
}
