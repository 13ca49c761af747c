// Package roles defines the ClusterRoles and bindings that every cluster has, and computes the rules of aggregated
// ClusterRoles. It does not authorize requests: cluster/rbac does. Start at ClusterRoles.
package roles

import (
	"maps"
	"slices"

	rbacv1 "k8s.io/api/rbac/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/state"
)

// ClusterRoles returns the declared and the built-in ClusterRoles by name. The rules of aggregated roles are computed,
// never read from the store, so a commit changes them at the instant it is activated. The roles must not be modified.
func ClusterRoles(r state.Reader) map[string]*rbacv1.ClusterRole {
	all := map[string]*rbacv1.ClusterRole{}
	for role := range state.List[*rbacv1.ClusterRole](r, "") {
		all[role.Name] = role
	}
	for _, role := range BuiltIn() {
		if all[role.Name] == nil || !IsReplaceable(role.Name) {
			all[role.Name] = role
		}
	}
	names := slices.Sorted(maps.Keys(all))
	resolved := maps.Clone(all)
	for name, role := range all {
		if role.AggregationRule != nil {
			c := collector{all: all, names: names, visited: map[string]bool{}}
			c.add(role)
			filled := *role
			filled.Rules = c.rules
			resolved[name] = &filled
		}
	}
	return resolved
}

// collector gathers the rules of one aggregated role.
type collector struct {
	all     map[string]*rbacv1.ClusterRole
	names   []string        // the keys of all, sorted
	visited map[string]bool // selectors may form cycles
	rules   []rbacv1.PolicyRule
}

// add adds the rules of a role, or those of the roles that it aggregates.
func (c *collector) add(role *rbacv1.ClusterRole) {
	if c.visited[role.Name] {
		return
	}
	c.visited[role.Name] = true
	if role.AggregationRule == nil {
		for _, rule := range role.Rules {
			same := func(other rbacv1.PolicyRule) bool { return apiequality.Semantic.DeepEqual(rule, other) }
			if !slices.ContainsFunc(c.rules, same) {
				c.rules = append(c.rules, rule)
			}
		}
		return
	}
	for i := range role.AggregationRule.ClusterRoleSelectors {
		selector, err := metav1.LabelSelectorAsSelector(&role.AggregationRule.ClusterRoleSelectors[i])
		if err != nil {
			continue // validation rejects such a selector
		}
		for _, name := range c.names {
			if selector.Matches(labels.Set(c.all[name].Labels)) {
				c.add(c.all[name])
			}
		}
	}
}
