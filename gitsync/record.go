package gitsync

import (
	"cmp"
	"context"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/object/kube"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// RevisionNameLen is how many characters of a commit's hash form the name of its Revision.
	RevisionNameLen = 12
	// maxProblems is how many problems the Revision of a rejected commit keeps.
	maxProblems = 50
)

// RevisionName returns the name of a commit's Revision. commit is the full hash.
func RevisionName(commit string) string { return commit[:min(len(commit), RevisionNameLen)] }

// isActive reports whether the head has been activated already, by this leader or an earlier one. A refused head is
// tried again: another version of Mainstay or another state of the cluster may accept it.
func (f *follower) isActive(at head) bool {
	snap := f.store.View()
	cluster := tables.Cluster(snap)
	if cluster == nil || cluster.Status.Head != at.hash.String() {
		return false
	}
	if cluster.Status.Repo != f.repo || cluster.Status.Path != f.Path {
		return false
	}
	rev, ok := state.Get[*object.Revision](snap, state.Key{Name: RevisionName(at.hash.String())})
	return ok && !rev.WasRefused() && cluster.Status.Revision == rev.Name
}

// activate records that a commit is active. tx must hold its applied plan.
func (f *follower) activate(tx *state.Txn, t loadedCommit, p *plan.Plan, now time.Time) {
	cluster := f.cluster(tx)
	status := f.status(t.head)
	status.Revision = RevisionName(t.hash.String())
	old, known := state.Get[*object.Revision](tx, state.Key{Name: status.Revision})
	if p.Empty() && known && cluster.Status.Revision == old.Name && !old.WasRefused() {
		setStatus(tx, cluster, status) // the branch came back to the active commit
		return
	}
	back := keepFallback(tx, status.Revision, p)
	supersede(tx, status.Revision, now)
	recommendHolding(cluster, &status, &t)
	n := p.Counts
	putRevision(tx, t, object.RevisionStatus{
		Phase:       object.RevisionActive,
		FetchedAt:   at(t.fetched),
		ActivatedAt: at(now),
		Created:     int32(n.Created),
		Changed:     int32(n.Changed + n.Replaced),
		Deleted:     int32(n.Deleted),
		Untouched:   int32(n.Untouched),
		Fallback:    back,
	})
	setStatus(tx, cluster, status)
}

// reject records why a commit is rejected, and changes nothing else.
func (f *follower) reject(tx *state.Txn, t loadedCommit, problems []object.Problem, now time.Time) {
	inForce := f.cluster(tx).Status.Revision
	f.refuse(tx, t, inForce, object.RevisionStatus{
		Phase:       object.RevisionRejected,
		FetchedAt:   at(t.fetched),
		EndedAt:     at(now),
		Problems:    mostTelling(problems),
		ProblemsAll: int32(len(problems)),
	})
}

// refuse records a rejected or held commit; inForce stays in force. It does not rewrite an identical Revision.
func (f *follower) refuse(tx *state.Txn, t loadedCommit, inForce string, verdict object.RevisionStatus) {
	cluster := f.cluster(tx)
	status := f.status(t.head)
	status.Revision = inForce
	setStatus(tx, cluster, status)
	old, known := state.Get[*object.Revision](tx, state.Key{Name: RevisionName(t.hash.String())})
	if known && old.Status.Phase == verdict.Phase && old.Status.Confirm == verdict.Confirm &&
		old.Status.Message == verdict.Message && slices.Equal(old.Status.Problems, verdict.Problems) {
		return
	}
	putRevision(tx, t, verdict)
}

// mostTelling picks the problems that a Revision keeps, in their order. If there are too many, it prefers problems with
// different messages.
func mostTelling(problems []object.Problem) []object.Problem {
	if len(problems) <= maxProblems {
		return problems
	}
	seen := map[string]bool{}
	var first, repeated []int
	for i, p := range problems {
		if seen[p.Message] {
			repeated = append(repeated, i)
			continue
		}
		seen[p.Message] = true
		first = append(first, i)
	}
	picked := append(first, repeated...)[:maxProblems]
	slices.Sort(picked)
	kept := make([]object.Problem, len(picked))
	for i, index := range picked {
		kept[i] = problems[index]
	}
	return kept
}

func at(t time.Time) *metav1.Time { return &metav1.Time{Time: t.Truncate(time.Second)} }

// putRevision makes a commit the newest Revision, even if it had one before.
func putRevision(tx *state.Txn, t loadedCommit, status object.RevisionStatus) {
	rev := &object.Revision{Spec: object.RevisionSpec{
		Commit:     t.hash.String(),
		Author:     t.author,
		Subject:    t.subject,
		CommitTime: metav1.NewTime(t.when),
		Branch:     t.branch,
		Sequence:   sequence(tx) + 1,
	}, Status: status}
	// MayDelete needs the same format level as HoldDeletions.
	if cluster := tables.Cluster(tx); cluster != nil && cluster.HoldsDeletions() {
		rev.Spec.MayDelete = int32(plan.MayDelete(t.message))
	}
	rev.Name = RevisionName(t.hash.String())
	old, known := state.Get[*object.Revision](tx, state.KeyOf(rev))
	if !known {
		rev.SetNotes(t.notes)
		rev.SetPassed(t.passed)
		tx.Create(rev)
		return
	}
	rev.ObjectMeta = *old.ObjectMeta.DeepCopy()
	rev.SetNotes(t.notes)
	tx.Update(rev)
	tx.SetStatus(rev)
}

// sequence returns the sequence number of the newest Revision, 0 if there is none.
func sequence(r state.Reader) (highest int64) {
	for rev := range state.List[*object.Revision](r, "") {
		highest = max(highest, rev.Spec.Sequence)
	}
	return highest
}

// supersede marks every other Active Revision as Superseded. A fallback that was put back in force becomes Converged
// instead: it converged before, and its commit's check must keep saying so.
func supersede(tx *state.Txn, by string, now time.Time) {
	for _, rev := range slices.Collect(state.List[*object.Revision](tx, "")) {
		if rev.Name == by || rev.Status.Phase != object.RevisionActive {
			continue
		}
		ended := rev.DeepCopy()
		ended.Status.Phase = object.RevisionSuperseded
		if rev.Status.Fallback == rev.Name {
			ended.Status.Phase = object.RevisionConverged
		}
		ended.Status.EndedAt = at(now)
		ended.Status.Message = ""
		tx.Require(rev) // it may have converged or failed meanwhile
		tx.SetStatus(ended)
	}
}

// status returns the part of the Cluster's status that describes a repository with this head.
func (f *follower) status(at head) object.ClusterStatus {
	return object.ClusterStatus{
		Repo:   f.repo,
		Branch: at.branch,
		Path:   f.Path,
		Head:   at.hash.String(),
	}
}

// cluster returns the stored Cluster. It creates one if there is none.
func (f *follower) cluster(tx *state.Txn) *object.Cluster {
	if cluster := tables.Cluster(tx); cluster != nil {
		return cluster
	}
	cluster := &object.Cluster{}
	cluster.Name = ClusterID(f.Config, nil)
	kube.Default(cluster)
	tx.Create(cluster)
	return cluster
}

// requireCluster makes tx retry if the Cluster changes concurrently. The status has several writers, and each writes
// all of it. Call it before any write to the Cluster.
func requireCluster(tx *state.Txn) {
	if cluster := tables.Cluster(tx); cluster != nil {
		tx.Require(cluster)
	}
}

// setStatus copies the fields that describe the repository into the Cluster's status, if they differ. Other writers own
// the rest of the status.
func setStatus(tx *state.Txn, cluster *object.Cluster, repository object.ClusterStatus) {
	changed := cluster.DeepCopy()
	s := &changed.Status
	s.Repo = repository.Repo
	s.Branch = repository.Branch
	s.Path = repository.Path
	s.Head = repository.Head
	s.Revision = repository.Revision
	s.Error = repository.Error
	s.ErrorAt = repository.ErrorAt
	s.HoldDeletions = cmp.Or(repository.HoldDeletions, s.HoldDeletions)
	tx.SetStatus(changed)
}

// recordHead clears the Cluster's error once the repository can be read again. It writes nothing if there is none.
func (f *follower) recordHead(ctx context.Context, at head) error {
	if cluster := tables.Cluster(f.store.View()); cluster == nil || cluster.Status.Error == "" {
		return nil
	}
	_, err := f.store.Update(ctx, func(tx *state.Txn) error {
		requireCluster(tx)
		cluster := f.cluster(tx)
		status := cluster.Status
		status.Error = ""
		status.ErrorAt = nil
		status.Head = at.hash.String()
		setStatus(tx, cluster, status)
		return nil
	})
	return err
}

// recordError records why the repository cannot be read. It writes nothing if the same error is recorded already.
func (f *follower) recordError(ctx context.Context, text string) error {
	_, err := f.store.Update(ctx, func(tx *state.Txn) error {
		requireCluster(tx)
		cluster := f.cluster(tx)
		status := *cluster.Status.DeepCopy()
		if status.Repo == "" {
			status.Repo = f.repo
			status.Branch = f.Branch
			status.Path = f.Path
		}
		if status.Error == "" {
			status.ErrorAt = at(time.Now())
		}
		status.Error = clean(text)
		setStatus(tx, cluster, status)
		return nil
	})
	return err
}
