package kindrules

import (
	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// DropAggregatedRules resets a ClusterRole without an aggregationRule to its declared rules. If the role was aggregated
// before, a controller wrote its rules. Git never set those rules, so Merge keeps them. Without the reset, their
// permissions would stay granted.
func DropAggregatedRules(merged, declared object.Object) {
	if role, ok := merged.(*rbacv1.ClusterRole); ok && role.AggregationRule == nil {
		role.Rules = declared.(*rbacv1.ClusterRole).DeepCopy().Rules
	}
}
