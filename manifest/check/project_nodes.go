package check

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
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
			const text = "%s, and the repository declares %d: %s"
			field := ""
			if d.IsFromCompose() { // a manifest that declares the Namespace has no such field
				field = decode.SingleNodeField
			}
			c.add(d.ProblemAt(object.CodeMissingField, d.Facts.SingleNode, field, text,
				composeview.NeedsNode(namespace, d.IsFromCompose()), nodes, object.NodeAdvice("")))
		}
	}
}
