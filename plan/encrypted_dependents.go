package plan

import (
	"github.com/mainstay-cluster/mainstay/cluster/conceal"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// keepCopiesHidden passes the encrypted fields that a workload no longer has to its Pods and revisions, which still
// hold the values. Most have recorded these fields when they were created, and are not written.
func (c *Change) keepCopiesHidden(tx *state.Txn) {
	recorded := EncryptedFields(c.OldSource)
	if len(recorded) == 0 || c.Before == nil {
		return
	}
	_, after := c.encryption()
	dropped := after.Missing(recorded)
	if len(dropped) == 0 {
		return
	}
	for _, dependent := range controlledBy(tx, c.Before) {
		own := conceal.Fields(dependent.GetAnnotations()[encryptedAnnotation])
		added := fielddiff.TreeOf(own).Missing(dropped)
		if len(added) > 0 {
			marked := object.ShallowCopy(dependent)
			setEncrypted(marked, encodeEncrypted(append(own, added...)))
			tx.Update(marked)
		}
	}
}

// controlledBy returns the objects that hold a copy of an owner's template.
func controlledBy(r state.Reader, owner object.Object) (all []object.Object) {
	uid := string(owner.GetUID())
	for pod := range state.ListBy(r, tables.PodsByOwner, uid) {
		all = append(all, pod)
	}
	for revision := range state.ListBy(r, tables.RevisionsByOwner, uid) {
		all = append(all, revision)
	}
	for set := range state.ListBy(r, tables.ReplicaSetsByOwner, uid) {
		all = append(all, set)
		all = append(all, controlledBy(r, set)...)
	}
	for job := range state.ListBy(r, tables.JobsByOwner, uid) {
		all = append(all, job)
		all = append(all, controlledBy(r, job)...)
	}
	return all
}
