// Package rescue says what a rollback leaves alone: restores, and the taints of nodes. People commit those in an
// emergency, often on top of a head that is broken for another reason (P16, P18). Start at KeepTaints.
package rescue

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/json"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// IsRestore reports whether a task gives a claim other data of its own: a backup, or a volume that it had before.
func IsRestore(r state.Reader, task *object.VolumeTask) bool {
	if task.Spec.Type != object.TaskRebind || task.Spec.Commit == "" {
		return task.Spec.Type == object.TaskRestore
	}
	volume, ok := state.Get[*corev1.PersistentVolume](r, state.Key{Name: task.Spec.Volume})
	if !ok || volume.Spec.ClaimRef == nil {
		return false
	}
	owner := state.Key{Namespace: volume.Spec.ClaimRef.Namespace, Name: volume.Spec.ClaimRef.Name}
	return owner == volumes.ClaimOfTask(task) // otherwise it is a rename
}

// OutlastsRollback reports whether a requested task goes on after a rollback, which must already be applied in r.
// culprits are the objects that have failed the commit.
func OutlastsRollback(r state.Reader, task *object.VolumeTask, culprits []object.Subject) bool {
	isAtFault := task.Status.NotFound || slices.Contains(culprits, object.SubjectOf(task))
	return IsRestore(r, task) && !isAtFault && volumes.IsExpected(r, volumes.ClaimOfTask(task))
}

// IsOutOfService selects the taint of `mainstay node abandon`.
func IsOutOfService(taint corev1.Taint) bool { return taint.Key == corev1.TaintNodeOutOfService }

// AnyTaint selects all taints.
func AnyTaint(corev1.Taint) bool { return true }

// KeepTaints keeps a rollback from undoing the declarations of the Nodes that have gained or lost a selected taint
// since the last good revision. It returns their names.
func KeepTaints(tx *state.Txn, selects func(corev1.Taint) bool) (nodes []string) {
	for node := range state.List[*corev1.Node](tx, "") {
		key := state.Key{Name: object.SourceName(object.KindOf(node), node.Name)}
		lastGood, hasChanged := state.Get[*object.LastGood](tx, key)
		if !hasChanged {
			continue
		}
		var declared []byte
		if source, ok := state.Get[*object.Source](tx, key); ok {
			declared = source.Spec.Declared
		}
		if !slices.Equal(taintsOf(lastGood.Spec.Declared, selects), taintsOf(declared, selects)) {
			tx.Delete(lastGood)
			nodes = append(nodes, node.Name)
		}
	}
	return nodes
}

// taintsOf returns the selected taints of a Node's declaration, which may be empty.
func taintsOf(declared []byte, selects func(corev1.Taint) bool) (taints []string) {
	var node corev1.Node
	if json.Unmarshal(declared, &node) != nil {
		return nil
	}
	for _, taint := range node.Spec.Taints {
		if selects(taint) {
			taints = append(taints, taint.ToString())
		}
	}
	slices.Sort(taints)
	return taints
}
