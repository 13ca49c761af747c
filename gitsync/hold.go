package gitsync

import (
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// holdLevel is the format level that introduced the phase Held.
const holdLevel = 3

// holdOf returns why a commit must wait until a person confirms it. It returns nil if it need not wait, or if its own
// message confirms it.
//
// A restored cluster goes to the branch's head, however old its snapshot is. Only a head that was held before the
// snapshot was saved is still held.
func holdOf(tx *state.Txn, t loadedCommit, p *plan.Plan) *plan.Hold {
	cluster := tables.Cluster(tx)
	known, ok := state.Get[*object.Revision](tx, state.Key{Name: RevisionName(t.hash.String())})
	wasHeld := ok && known.Status.Phase == object.RevisionHeld
	if cluster == nil || cluster.Status.Revision == "" && !wasHeld {
		return nil
	}
	unrelated := ""
	if t.unrelated != "" {
		unrelated = RevisionName(t.unrelated)
	}
	hold := plan.HoldOf(p, tx, unrelated)
	if hold == nil || hold.ConfirmedBy(t.message) {
		return nil
	}
	return hold
}

// hold records what a commit would delete and how to confirm it, and changes nothing else.
func (f *follower) hold(tx *state.Txn, t loadedCommit, p *plan.Plan, why *plan.Hold, now time.Time) {
	deletions := p.Deletions()
	f.refuse(tx, t, lastGood(tx), object.RevisionStatus{
		Phase:       object.RevisionHeld,
		Message:     why.Reason(),
		Confirm:     why.Confirm,
		FetchedAt:   at(t.fetched),
		EndedAt:     at(now),
		Created:     int32(p.Counts.Created),
		Changed:     int32(p.Counts.Changed + p.Counts.Replaced),
		Deleted:     int32(p.Counts.Deleted),
		Untouched:   int32(p.Counts.Untouched),
		Problems:    mostTelling(deletions),
		ProblemsAll: int32(len(deletions)),
	})
}

// lastGood returns the name of the revision that the declared objects come from, or "" if there is none. That is the
// active revision or, if none is active after a restore, the last one that was.
func lastGood(r state.Reader) string {
	if cluster := tables.Cluster(r); cluster != nil && cluster.Status.Revision != "" {
		return cluster.Status.Revision
	}
	name, newest := "", int64(0)
	for rev := range state.List[*object.Revision](r, "") {
		if !rev.WasRefused() && rev.Spec.Sequence > newest {
			name, newest = rev.Name, rev.Spec.Sequence
		}
	}
	return name
}

// recommendHolding recommends spec.holdDeletions to a cluster that predates the setting. It adds a note to one
// revision, and records that in the Cluster's status so that the note is not repeated.
func recommendHolding(cluster *object.Cluster, status *object.ClusterStatus, t *loadedCommit) {
	if cluster.Status.Level < holdLevel {
		return // the cluster is new, or has servers that do not know the setting yet
	}
	if cluster.Spec.HoldDeletions != nil || cluster.Status.HoldDeletions != nil {
		return
	}
	status.HoldDeletions = new(false)
	t.notes = append(slices.Clip(t.notes), object.Problem{
		Path: clusterFile,
		Message: "this cluster does not hold commits that would delete much by accident: " +
			"set spec.holdDeletions: true, as new clusters have it",
	})
}
