package rbac

import (
	"maps"
	"slices"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/kubernetes/pkg/registry/rbac/validation"
	kuberbac "k8s.io/kubernetes/plugin/pkg/auth/authorizer/rbac"

	"github.com/mainstay-cluster/mainstay/cluster/roles"
)

// AllowsValues reports whether a rule grants an access to Secrets explicitly enough to cover their values. The
// rule must list the resource "secrets". It must also list the Secret in resourceNames, or be written in a role to
// which the user is bound directly. Wildcards, built-in roles, aggregated roles and bindings for all authenticated
// callers do not show that a program needs any Secret.
func (p *Policy) AllowsValues(u User, access Access) bool {
	attrs := attributes(u, access)
	explicit := func(rule rbacv1.PolicyRule) bool {
		return slices.Contains(rule.Resources, "secrets") && kuberbac.RuleAllows(attrs, &rule)
	}
	explicitByName := func(rule rbacv1.PolicyRule) bool { return len(rule.ResourceNames) > 0 && explicit(rule) }
	directUser := &user.DefaultInfo{Name: u.Name, Groups: u.Groups}
	return slices.ContainsFunc(rulesFor(p.resolver, directUser, access.Namespace), explicitByName) ||
		slices.ContainsFunc(rulesFor(p.declared, directUser, access.Namespace), explicit)
}

// declaredRolesResolver returns a resolver for the roles whose rules are written in the repository.
func (o roleIndex) declaredRolesResolver() *validation.DefaultRuleResolver {
	o.clusterRoles = maps.Clone(o.clusterRoles)
	maps.DeleteFunc(o.clusterRoles, func(name string, role *rbacv1.ClusterRole) bool {
		return role.AggregationRule != nil || roles.IsBuiltIn("ClusterRole", name)
	})
	return validation.NewDefaultRuleResolver(o, o, o, o)
}
