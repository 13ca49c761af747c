package check

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/gitsync/load/decode"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// checkProjectNodes reports Compose projects that must stay on one of several declared Nodes, and do not say which.
func (c *checker) checkProjectNodes(all []decode.Located) {
	nodes := 0
	for _, d := range all {
		if _, ok := d.Object.(*corev1.Node); ok {
			nodes++
		}
	}
	for _, d := range all {
		if namespace, ok := d.Object.(*corev1.Namespace); ok && nodes > 1 && object.LacksNode(namespace) {
			const text = "this keeps project %s on one node, and the repository declares %d: %s"
			c.add(d.ProblemAt(object.CodeMissingField, d.Facts.SingleNode, decode.SingleNodeField, text,
				namespace.Name, nodes, object.NodeAdvice("")))
		}
	}
}
