package plan

import (
	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/mainstay-cluster/mainstay/object"
)

// dropAggregatedRules leaves a ClusterRole that is not aggregated with only its declared rules. If it was aggregated
// before, a controller has written its rules. Git never set them, so Merge keeps them, and they would stay granted.
func dropAggregatedRules(merged, declared object.Object) {
	if role, ok := merged.(*rbacv1.ClusterRole); ok && role.AggregationRule == nil {
		role.Rules = declared.(*rbacv1.ClusterRole).DeepCopy().Rules
	}
}
