package plan

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// checkProjectNodes reports Compose projects that must stay on one of several nodes, and do not say which. A project
// that got its node before the others joined keeps it.
func (c *planner) checkProjectNodes() {
	nodes := state.Len[*corev1.Node](c.reader)
	if nodes < 2 {
		return
	}
	for i := range c.desired {
		d := &c.desired[i]
		namespace, ok := d.Object.(*corev1.Namespace)
		if !ok || !dockeropts.LacksNode(namespace) {
			continue
		}
		live, exists := state.Get[*corev1.Namespace](c.reader, state.KeyOf(namespace))
		if !exists { // after a rebuild, its Pods may be there already
			live = namespace
		}
		node := tables.KnownProjectNode(c.reader, live)
		if node == "" || tables.IsDeclared(c.reader, namespace) && !dockeropts.LacksNode(live) {
			const text = "%s, and the cluster has %d: %s"
			cause := composeview.NeedsNode(namespace, d.ComposeKey != nil)
			c.addProblem(d, object.CodeMissingField, "metadata.annotations["+dockeropts.SingleNodeAnnotation+"]",
				fmt.Sprintf(text, cause, nodes, dockeropts.NodeAdvice(node)))
		}
	}
}
