package health

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// nodeAdvisoryRule returns the rule that reports a condition about a part of a node's host. It has a subject of its
// own, so that it neither hides nor explains another problem.
func nodeAdvisoryRule(part string, condition corev1.NodeConditionType) rule {
	subjectOf := func(node Ref) Ref {
		node.Part = part + " of node " + node.Name
		return node
	}
	return partRule(subjectOf, func(_ *inputs, subject Ref, node *corev1.Node) verdict {
		c := object.NodeCondition(node, condition)
		if c.Status != corev1.ConditionTrue || !object.NodeReady(node) {
			return verdict{}
		}
		text := "on node " + node.Name + ", " + display.OneLine(c.Message) // withDetail could cut off a command
		return newAdvisory(subject, string(condition), text, describeCommand(RefOf(node)))
	})
}
