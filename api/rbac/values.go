package rbac

import (
	"maps"
	"slices"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/kubernetes/pkg/registry/rbac/validation"
	kuberbac "k8s.io/kubernetes/plugin/pkg/auth/authorizer/rbac"

	"github.com/mainstay-cluster/mainstay/state/roles"
)

// AllowsValues reports whether a rule grants an access to Secrets explicitly enough to cover their values (P11). Either
// it lists the Secret in resourceNames, or it lists the resource "secrets" and is written in a role to which the user
// is bound directly. Wildcards, built-in roles and aggregated roles do not show that a program needs any Secret.
func (p *Policy) AllowsValues(u User, access Access) bool {
	if p.AllowsByName(u, access) {
		return true
	}
	asked := attributes(u, access)
	return slices.ContainsFunc(rulesFor(p.written, u, access.Namespace), func(rule rbacv1.PolicyRule) bool {
		return slices.Contains(rule.Resources, "secrets") && kuberbac.RuleAllows(asked, &rule)
	})
}

// written returns a resolver for the roles whose rules are written in the repository.
func (o objects) written() *validation.DefaultRuleResolver {
	o.clusterRoles = maps.Clone(o.clusterRoles)
	maps.DeleteFunc(o.clusterRoles, func(name string, role *rbacv1.ClusterRole) bool {
		return role.AggregationRule != nil || roles.IsBuiltIn("ClusterRole", name)
	})
	return validation.NewDefaultRuleResolver(o, o, o, o)
}
