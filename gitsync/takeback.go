package gitsync

import (
	"cmp"
	"time"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/state/volumes"
)

// TakeBack rolls back from the failed revision in force to its fallback, using the declarations saved in the store. It
// marks the failed revision so that decide never activates it again. If a rollback is impossible, it records why.
func TakeBack(tx *state.Txn, failed *object.Revision, now time.Time) {
	requireCluster(tx)
	marked := failed.DeepCopy()
	marked.Status.EndedAt = at(now)
	good, ok := state.Get[*object.Revision](tx, state.Key{Name: failed.Status.Fallback})
	if !ok {
		marked.Status.Fallback = "" // an operator must have removed it; controllers/revision never does
		tx.SetStatus(marked)
		return
	}
	counts, problems := plan.Return(tx, Rules, now)
	if len(problems) > 0 {
		marked.Status.Fallback = ""
		marked.Status.Problems = mostTelling(problems)
		marked.Status.ProblemsAll = int32(len(problems))
		tx.SetStatus(marked)
		return
	}
	marked.Status.TakenBack = true
	tx.SetStatus(marked)
	if since := cmp.Or(good.Status.EndedAt, good.Status.ActivatedAt); since != nil {
		volumes.Recall(tx, since.Time)
	}
	back := good.DeepCopy()
	back.Spec.Sequence = sequence(tx) + 1
	back.Status = object.RevisionStatus{
		Phase:       object.RevisionActive,
		FetchedAt:   good.Status.FetchedAt,
		ActivatedAt: at(now),
		Created:     int32(counts.Created),
		Changed:     int32(counts.Changed + counts.Replaced),
		Deleted:     int32(counts.Deleted),
		Untouched:   int32(counts.Untouched),
		Fallback:    good.Name,
	}
	tx.Update(back)
	tx.SetStatus(back)
	cluster := tables.Cluster(tx).DeepCopy()
	cluster.Status.Revision = good.Name
	tx.SetStatus(cluster)
}

// fallback returns the revision to roll back to if the successor of inForce fails, or "" if none is known to work.
func fallback(inForce *object.Revision) string {
	s := &inForce.Status
	switch {
	case s.Phase == object.RevisionConverged:
		return inForce.Name
	case s.Phase == object.RevisionFailed && s.Fallback == inForce.Name:
		return "" // it worked once, but has failed since
	}
	return s.Fallback
}

// keepFallback returns the fallback of a new revision, and saves the declarations that the plan replaces. tx must
// already hold the applied plan, which may change spec.takeBackFailures, but not yet the new Revision.
func keepFallback(tx *state.Txn, name string, p *plan.Plan) string {
	back := ""
	inForce, ok := state.Get[*object.Revision](tx, state.Key{Name: lastGood(tx)})
	if cluster := tables.Cluster(tx); ok && cluster != nil && cluster.Spec.TakeBackFailures {
		back = fallback(inForce)
	}
	if back == "" || back == name { // no fallback, or the branch itself has returned to it
		plan.Forget(tx)
		return back
	}
	p.Keep(tx)
	return back
}

// wasTakenBack reports whether a commit has failed and must not be tried again.
func (f *follower) wasTakenBack(r state.Reader, t loadedCommit) bool {
	rev, ok := state.Get[*object.Revision](r, state.Key{Name: RevisionName(t.hash.String())})
	if !ok || !rev.Status.TakenBack {
		return false
	}
	cluster := tables.Cluster(r)
	return cluster.Status.Repo == f.repo && cluster.Status.Path == f.Path
}

// passOver records that the branch is at a commit that was taken back. The revision in force stays.
func (f *follower) passOver(tx *state.Txn, t loadedCommit) {
	status := f.status(t.head)
	status.Revision = lastGood(tx)
	setStatus(tx, f.cluster(tx), status)
}
