package podcontrol

import (
	"hash/fnv"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// Keepers returns the nodes that should keep a copy of a result. Nodes that have one keep it, but one that is not Ready
// hands over to a Ready one if there is any. New keepers depend on the result's name, which spreads the copies.
func Keepers(r state.Reader, result *object.JobResult) []string {
	var ready, away []string
	for _, name := range result.Spec.Nodes {
		switch node, ok := state.Get[*corev1.Node](r, state.Key{Name: name}); {
		case ok && object.NodeReady(node):
			ready = append(ready, name)
		case ok:
			away = append(away, name)
		}
	}
	if len(ready) < object.JobResultCopies {
		ready = append(ready, otherReadyNodes(r, result)...)
	}
	keepers := append(ready, away...)
	return slices.Sorted(slices.Values(keepers[:min(len(keepers), object.JobResultCopies)]))
}

// otherReadyNodes lists the Ready nodes that have no copy of a result, starting at a position derived from its name.
func otherReadyNodes(r state.Reader, result *object.JobResult) []string {
	var names []string
	for node := range state.List[*corev1.Node](r, "") {
		if object.NodeReady(node) && !slices.Contains(result.Spec.Nodes, node.Name) {
			names = append(names, node.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	h := fnv.New32a()
	h.Write([]byte(result.Name))
	first := h.Sum32() % uint32(len(names))
	return slices.Concat(names[first:], names[:first])
}
