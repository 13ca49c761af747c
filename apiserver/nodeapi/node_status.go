package nodeapi

import (
	"maps"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
)

// setDerivedNodeFields sets the fields of a node that are derived from its agent's status and from Git: a label for
// each of the engine's runtimes, and the extended resources. It replaces the node's maps instead of modifying them.
func setDerivedNodeFields(node *corev1.Node) {
	labels := map[string]string{}
	maps.Copy(labels, node.Labels)
	maps.DeleteFunc(labels, func(key, _ string) bool { return strings.HasPrefix(key, podspec.RuntimeLabelPrefix) })
	for _, handler := range node.Status.RuntimeHandlers {
		if len(validation.IsDNS1123Label(handler.Name)) == 0 { // no RuntimeClass can name any other handler
			labels[podspec.RuntimeLabel(handler.Name)] = "true"
		}
	}
	node.Labels = labels
	node.Status = podspec.WithOfferedResources(node, nil)
}

// reportNode writes the status that a node's agent reports, and returns the changed node.
func reportNode(tx *state.Txn, node *corev1.Node, reported *corev1.NodeStatus) *corev1.Node {
	changed := *node
	changed.Status = mergeNodeStatus(&node.Status, reported)
	setDerivedNodeFields(&changed)
	if maps.Equal(changed.Labels, node.Labels) {
		tx.Require(node) // a concurrent commit may change the node's extended resources
	} else {
		tx.Update(&changed)
	}
	tx.SetStatus(&changed)
	return &changed
}
