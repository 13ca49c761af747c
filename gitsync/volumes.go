package gitsync

import (
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/state/volumes"
)

// deleteVolumes orders the deletion of the data that a commit message names. refused are the claims whose data is kept
// anyway, such as claims that are still declared. tx must hold the commit's applied plan, but not its Revision.
//
// A message takes effect only once, because the same claims may hold new data after the cluster is rebuilt or its
// branch returns to an old commit. Old Revisions are pruned, so a commit older than the one in force never deletes
// data.
func deleteVolumes(tx *state.Txn, t loadedCommit, now time.Time) (deleted, refused []string) {
	cluster := tables.Cluster(tx)
	revision, known := state.Get[*object.Revision](tx, state.Key{Name: RevisionName(t.hash.String())})
	if cluster == nil || cluster.Status.Revision == "" || known && !revision.WasRefused() {
		return nil, nil
	}
	if known && cluster.Status.Revision == revision.Name {
		return nil, nil // already in force; it was only refused later, under another --path
	}
	inForce, ok := state.Get[*object.Revision](tx, state.Key{Name: cluster.Status.Revision})
	if ok && t.when.Before(inForce.Spec.CommitTime.Time) {
		return nil, t.deletes
	}
	for _, claim := range t.deletes {
		namespace, name, _ := strings.Cut(claim, "/")
		if volumes.DeleteData(tx, state.Key{Namespace: namespace, Name: name}, now) {
			deleted = append(deleted, claim)
		} else {
			refused = append(refused, claim)
		}
	}
	return deleted, refused
}
