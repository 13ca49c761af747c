package volumes

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/object/record"
	"github.com/mainstay-cluster/mainstay/state"
)

// BindingsRecord holds the bindings that a Node has reported, until their volumes are declared. Nodes may rejoin a
// rebuilt cluster before its first commit is active.
var BindingsRecord = &record.Annotation[[]binding]{Key: "mainstay.dev/bindings"}

// binding records which claim was bound to a declared volume. Git does not record bindings, so nodes store them.
type binding struct {
	Volume    string    `json:"volume"`
	Namespace string    `json:"namespace"`
	Claim     string    `json:"claim"`
	Since     time.Time `json:"since"`
	Former    []string  `json:"former,omitempty"` // see provision.FormerClaims
}

// RestoreBindings restores the bindings that a returning node reports. Each declared volume is reserved for the claim
// that it was bound to.
func RestoreBindings(tx *state.Txn, node string, reported []corev1.PersistentVolume) {
	var bindings []binding
	for i := range reported {
		volume := &reported[i]
		if claim := volume.Spec.ClaimRef; claim != nil && !provision.IsProvisionedVolume(volume) {
			bindings = append(bindings, binding{
				Volume:    volume.Name,
				Namespace: claim.Namespace,
				Claim:     claim.Name,
				Since:     ptr.Deref(volume.Status.LastPhaseTransitionTime, metav1.Time{}).UTC(),
				Former:    provision.FormerClaims(volume),
			})
		}
	}
	if stored, ok := state.Get[*corev1.Node](tx, state.Key{Name: node}); ok && len(bindings) > 0 {
		setBindings(tx, stored, bindings)
		ReserveReported(tx)
	}
}

// ReserveReported applies the bindings whose volumes now exist. If nodes disagree, the newest binding wins. Call it
// in the transaction that declares volumes, so that no other claim can take them first.
func ReserveReported(tx *state.Txn) {
	ready := takeBindings(tx)
	slices.SortStableFunc(ready, func(a, b binding) int { return b.Since.Compare(a.Since) })
	for _, b := range ready {
		volume, _ := state.Get[*corev1.PersistentVolume](tx, state.Key{Name: b.Volume})
		if volume.Spec.ClaimRef != nil {
			continue
		}
		claim := metav1.ObjectMeta{Namespace: b.Namespace, Name: b.Claim}
		reserved := volume.DeepCopy()
		reserved.Spec.ClaimRef = claimRefTo(&corev1.PersistentVolumeClaim{ObjectMeta: claim})
		SetFormerClaims(reserved, b.Former)
		tx.Update(reserved)
	}
}

// takeBindings removes the bindings of existing volumes from all nodes, and returns them.
func takeBindings(tx *state.Txn) (ready []binding) {
	for _, node := range slices.Collect(state.List[*corev1.Node](tx, "")) {
		all := BindingsRecord.OrZero(node)
		var pending []binding
		for _, b := range all {
			if _, exists := state.Get[*corev1.PersistentVolume](tx, state.Key{Name: b.Volume}); exists {
				ready = append(ready, b)
			} else {
				pending = append(pending, b)
			}
		}
		if len(pending) < len(all) {
			setBindings(tx, node, pending)
		}
	}
	return ready
}

func setBindings(tx *state.Txn, node *corev1.Node, bindings []binding) {
	changed := node.DeepCopy()
	BindingsRecord.Delete(changed)
	if len(bindings) > 0 {
		BindingsRecord.Set(changed, bindings)
	}
	tx.Update(changed)
}
