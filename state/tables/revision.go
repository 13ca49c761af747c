package tables

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// LastGoodRevision returns the name of the revision that the declared objects come from, or "" if there is none. That
// is the active revision or, if none is active after a restore, the revision that was active last.
func LastGoodRevision(r state.Reader) string {
	if cluster := Cluster(r); cluster != nil && cluster.Status.Revision != "" {
		return cluster.Status.Revision
	}
	name, newest := "", int64(0)
	for rev := range state.List[*object.Revision](r, "") {
		if !rev.IsRejectedOrHeld() && rev.Spec.Sequence > newest {
			name, newest = rev.Name, rev.Spec.Sequence
		}
	}
	return name
}

// DeleteLastGood deletes the earlier declarations that were kept for a rollback.
func DeleteLastGood(tx *state.Txn) {
	for _, lastGood := range slices.Collect(state.List[*object.LastGood](tx, "")) {
		tx.Delete(lastGood)
	}
}
