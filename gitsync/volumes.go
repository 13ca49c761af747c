package gitsync

import (
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/state/volumes"
)

// allowedDeletes returns the claims whose data a commit's message may delete, and those that it names in vain. r must
// not hold the commit's new Revision yet.
//
// A message takes effect only once, because the same claims may hold new data after the cluster is rebuilt or its
// branch returns to an old commit. Old Revisions are pruned, so a commit older than the one in force never deletes
// data.
func allowedDeletes(r state.Reader, t loadedCommit) (allowed, refused []string) {
	cluster := tables.Cluster(r)
	revision, known := state.Get[*object.Revision](r, state.Key{Name: RevisionName(t.hash.String())})
	if cluster == nil || cluster.Status.Revision == "" || known && !revision.WasRefused() {
		return nil, nil
	}
	if known && cluster.Status.Revision == revision.Name {
		return nil, nil // already in force; it was only refused later, under another --path
	}
	inForce, ok := state.Get[*object.Revision](r, state.Key{Name: cluster.Status.Revision})
	if ok && t.when.Before(inForce.Spec.CommitTime.Time) {
		return nil, t.deletes
	}
	return t.deletes, nil
}

// deleteVolumes orders the deletion of the data that a commit message names. refused are the claims whose data is kept
// anyway, such as claims that are still declared. tx must hold the commit's applied plan, but not its Revision.
func deleteVolumes(tx *state.Txn, t loadedCommit, now time.Time) (deleted, refused []string) {
	allowed, refused := allowedDeletes(tx, t)
	for _, claim := range allowed {
		namespace, name, _ := strings.Cut(claim, "/")
		if volumes.DeleteData(tx, state.Key{Namespace: namespace, Name: name}, now) {
			deleted = append(deleted, claim)
		} else {
			refused = append(refused, claim)
		}
	}
	return deleted, refused
}
