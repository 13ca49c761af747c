package check

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// checkProjectNodes reports Compose projects that must stay on one of several declared Nodes, and do not say which.
func checkProjectNodes(c *manifest.Compilation) {
	nodes := 0
	for range manifest.OfType[*corev1.Node](c.All) {
		nodes++
	}
	for d, namespace := range manifest.OfType[*corev1.Namespace](c.All) {
		if nodes > 1 && dockeropts.LacksNode(namespace) {
			const text = "%s, and the repository declares %d: %s"
			field := ""
			if d.IsFromCompose() { // a manifest that declares the Namespace has no such field
				field = decode.SingleNodeField
			}
			c.Reject(d.ProblemAt(object.CodeMissingField, d.Facts.SingleNode, field, text,
				composeview.NeedsNode(namespace, d.IsFromCompose()), nodes, dockeropts.NodeAdvice("")))
		}
	}
}
