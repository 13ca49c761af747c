package simulate

import (
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// drainNotes says why Pods stay on a drained node, unless they did so before the commit.
func drainNotes(before, after state.Reader, now time.Time) (notes []object.Problem) {
	known := drainObstacles(before, now)
	for _, message := range slices.Sorted(maps.Keys(drainObstacles(after, now))) {
		if !known[message] {
			notes = append(notes, object.Problem{Code: object.CodeConflict, Message: message})
		}
	}
	return notes
}

// drainObstacles describes what keeps Pods on drained nodes once all controllers are idle.
func drainObstacles(r state.Reader, now time.Time) map[string]bool {
	const (
		delayed = "Pods with tolerationSeconds leave node %s later: this plan shows them as kept"
		blocked = "PodDisruptionBudget %s/%s blocks the drain of node %s: add replicas, or relax the budget"
	)
	obstacles := map[string]bool{}
	budgets := podcontrol.NewBudgets(r)
	for node := range state.List[*corev1.Node](r, "") {
		if !podcontrol.IsDrained(node) {
			continue
		}
		for pod := range state.ListBy(r, tables.PodsByNode, node.Name) {
			due, evicted := podcontrol.DrainTime(pod, node)
			if !evicted || !podcontrol.Active(pod) {
				continue
			}
			if due.After(now) {
				obstacles[fmt.Sprintf(delayed, node.Name)] = true
			} else if budget := budgets.TryEvict(pod); budget != "" {
				obstacles[fmt.Sprintf(blocked, pod.Namespace, budget, node.Name)] = true
			}
		}
	}
	return obstacles
}
