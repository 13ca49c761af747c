package nodestate

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// LoadBalancerDelay is how long a router keeps serving after its health check has begun to fail. It allows for three
// checks, ten seconds apart.
const LoadBalancerDelay = 30 * time.Second

// NodeDraining reports whether a node is about to go away, so that load balancers should no longer use it. A cordon or
// a taint alone is not enough: either may reserve a node for its router.
func NodeDraining(node *corev1.Node) bool {
	return slices.ContainsFunc(node.Spec.Taints, func(taint corev1.Taint) bool {
		isDeclared := !strings.HasPrefix(taint.Key, "node.kubernetes.io/")
		isDrain := node.Spec.Unschedulable && isDeclared && taint.Effect == corev1.TaintEffectNoExecute
		return isDrain || taint.Key == object.ScaleDownTaint
	})
}
