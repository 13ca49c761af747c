package rbac

import (
	"slices"

	rbacv1 "k8s.io/api/rbac/v1"
	kuberbac "k8s.io/kubernetes/plugin/pkg/auth/authorizer/rbac"
)

// AllowsExplicitly is like Allows, but does not count the wildcard for all resources.
func (p *Policy) AllowsExplicitly(u User, access Access) bool {
	attrs := attributes(u, access)
	return slices.ContainsFunc(p.Rules(u, access.Namespace), func(rule rbacv1.PolicyRule) bool {
		isWildcard := func(resource string) bool { return resource == rbacv1.ResourceAll }
		rule.Resources = slices.DeleteFunc(slices.Clone(rule.Resources), isWildcard)
		return kuberbac.RuleAllows(attrs, &rule)
	})
}
