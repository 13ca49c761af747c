package gitsync

import (
	"cmp"
	"context"
	"slices"
	"time"

	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/gitsync/checks"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxProblems limits the problems stored in the Revision of a rejected commit.
const maxProblems = 50

// RevisionName returns the name of the Revision of a commit in the cluster's repository.
func RevisionName(commit string) string { return object.RevisionName("", commit) }

// status returns what a store knows about the repository.
func (e *syncEnv) status(r state.Reader) *object.ClusterStatus {
	return tables.StatusOf(r, e.submodule)
}

// isActive reports whether the head has been activated already, by this leader or an earlier one. A rejected or held
// head is tried again: it may be accepted after an upgrade of Mainstay, or after the cluster's state has changed.
func (e *syncEnv) isActive(tip head) bool {
	view := e.store.View()
	return e.isActiveCommit(view, tip) && e.status(view).Head == tip.hash.String()
}

// isActiveCommit is like isActive, but the last head may have been another commit.
func (e *syncEnv) isActiveCommit(r state.Reader, tip head) bool {
	status, active := e.status(r), tables.LatestRevision(r)
	if status.Repo != e.repo || tables.StatusOf(r, "").Path != e.Path {
		return false
	}
	return !active.IsRejectedOrHeld() && active.Spec.CommitOf(e.submodule) == tip.hash.String()
}

// recordActive records that a commit is active. The commit's plan must already be applied in tx.
func (a *applier) recordActive(tx *state.Txn, c loadedCommit, p *plan.Plan, now time.Time) {
	cluster := a.getOrCreateCluster(tx).DeepCopy()
	name := c.key().Name
	old := tables.ActiveRevision(tx, c.submodule)
	isActive := old.Name == name && !old.IsRejectedOrHeld()
	if isActive && p.Empty() && slices.Equal(tables.LatestRevision(tx).Spec.Pins, c.spec.Pins) {
		a.recordHead(tx, cluster, c.head, cluster.Status.Revision) // the branch came back to the active commit
		return
	}
	rev := newRevision(tx, c)
	activation := PrepareActivation(tx, a.store.View(), rev, p, now)
	c.baseline = activation.Baseline
	supersede(tx, &rev.Spec, now)
	recommendHolding(cluster, &c)
	cluster.Status.SetFollowed(c.spec.Pins)
	n := p.Counts
	putRevision(tx, c, object.RevisionStatus{
		Phase:       object.RevisionActive,
		FetchedAt:   timestamp(c.fetchedAt),
		ActivatedAt: timestamp(now),
		Created:     int32(n.Created),
		Changed:     int32(n.Changed + n.Replaced),
		Deleted:     int32(n.Deleted),
		Untouched:   int32(n.Untouched),
		Parts:       partsToStore(tx, p),
		Fallback:    activation.Fallback,
		Rollback:    activation.Rollback,
		Untried:     activation.Untried,
	})
	a.recordHead(tx, cluster, c.head, name)
	base := tables.ActiveRevision(tx, "")
	upgrade.DropDeferrals(tx, name, base.Name, base.Status.Fallback)
}

// partsToStore returns RevisionStatus.Parts, if every server of the cluster knows that field.
func partsToStore(r state.Reader, p *plan.Plan) []object.PartCount {
	if tables.Level(r) < object.SafeguardsLevel {
		return nil
	}
	return p.Parts()
}

// recordRejected records why a commit is rejected, and changes nothing else.
func (a *applier) recordRejected(tx *state.Txn, c loadedCommit, problems []object.Problem, now time.Time) {
	active := a.getOrCreateCluster(tx).Status.Revision
	a.recordNotApplied(tx, c, active, object.RevisionStatus{
		Phase:         object.RevisionRejected,
		FetchedAt:     timestamp(c.fetchedAt),
		EndedAt:       timestamp(now),
		Problems:      problemsToStore(tx, problems),
		ProblemsTotal: int32(len(problems)),
	})
}

// recordNotApplied records a rejected or held commit; the revision named active stays active. It does not rewrite an
// identical Revision.
func (a *applier) recordNotApplied(tx *state.Txn, c loadedCommit, active string, outcome object.RevisionStatus) {
	a.recordHead(tx, a.getOrCreateCluster(tx), c.head, active)
	isQueued := func(hash string) bool { return checks.IsQueued(tx, a.submodule, hash) }
	c.skipped = slices.DeleteFunc(slices.Clone(c.skipped), isQueued)
	old, known := state.Get[*object.Revision](tx, c.key())
	if known && old.Status.Phase == outcome.Phase && old.Status.Confirm == outcome.Confirm &&
		slices.EqualFunc(old.Status.Problems, outcome.Problems, sameLocation) {
		if old.Status.Message == outcome.Message && slices.Equal(old.Status.Problems, outcome.Problems) {
			return
		}
		// Only the wording differs, as after an upgrade. A new timestamp would resend the notifications.
		outcome.EndedAt = old.Status.EndedAt
	}
	putRevision(tx, c, outcome)
}

// sameLocation reports whether two problems are about the same field at the same position.
func sameLocation(a, b object.Problem) bool {
	return a.Path == b.Path && a.Line == b.Line && a.Column == b.Column && a.Object == b.Object && a.Field == b.Field
}

// problemsToStore returns the problems that a Revision keeps, in a form that every server of the cluster can read.
func problemsToStore(r state.Reader, problems []object.Problem) []object.Problem {
	return object.StorableProblems(selectProblems(problems), tables.Level(r))
}

// selectProblems picks the problems that a Revision keeps, in their order. If there are too many, it prefers problems
// with different messages.
func selectProblems(problems []object.Problem) []object.Problem {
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

func timestamp(t time.Time) *metav1.Time { return &metav1.Time{Time: t.Truncate(time.Second)} }

// newRevision returns a commit's Revision, with the highest sequence number.
func newRevision(r state.Reader, c loadedCommit) *object.Revision {
	rev := &object.Revision{Spec: object.RevisionSpec{
		Commit:     c.hash.String(),
		Author:     c.author,
		Subject:    c.subject,
		CommitTime: metav1.NewTime(c.committedAt),
		Branch:     c.branch,
		Sequence:   latestSequence(r) + 1,
		Submodule:  c.submodule,
		Base:       c.spec.Base,
		Pins:       c.spec.Pins,
	}}
	rev.Name = c.key().Name
	return rev
}

// putRevision creates or updates a commit's Revision.
func putRevision(tx *state.Txn, c loadedCommit, status object.RevisionStatus) {
	rev := newRevision(tx, c)
	rev.Status = status
	// MayDelete needs the same storage format level as HoldDeletions.
	if cluster := tables.Cluster(tx); cluster != nil && cluster.HoldsDeletions() {
		rev.Spec.MayDelete = int32(plan.AllowedDeletions(c.message))
	}
	if tables.Level(tx) >= object.SecretsLevel {
		rev.Spec.Signer = c.signer
	}
	if tables.Level(tx) >= object.SafeguardsLevel {
		rev.Spec.Tree = c.tree.String()
	}
	if tables.Level(tx) >= object.RemoteLevel && status.Phase != object.RevisionRejected {
		rev.Spec.Inputs = c.inputs
	}
	old, known := state.Get[*object.Revision](tx, state.KeyOf(rev))
	if known {
		rev.ObjectMeta = *old.ObjectMeta.DeepCopy()
	}
	if status.Phase == object.RevisionActive {
		c.upgrade.StoreIn(rev)
	} else { // it may still be a fallback
		earlier := cmp.Or(old, &object.Revision{})
		rev.Spec.Base, rev.Spec.Pins = earlier.Spec.Base, earlier.Spec.Pins
	}
	rev.SetNotes(c.notes)
	rev.SetRequestedDeletions(c.requestedDeletions)
	rev.SetBaseline(c.baseline)
	if !known {
		rev.SetSkippedCommits(c.skipped)
		tx.Create(rev)
		return
	}
	if status.Phase == object.RevisionRejected { // it may still be a fallback
		rev.Spec.Inputs = old.Spec.Inputs
	}
	rev.SetViolations(nil)
	tx.Update(rev)
	tx.SetStatus(rev)
}

// latestSequence returns the sequence number of the newest Revision, 0 if there is none.
func latestSequence(r state.Reader) (highest int64) {
	for rev := range state.List[*object.Revision](r, "") {
		highest = max(highest, rev.Spec.Sequence)
	}
	return highest
}

// supersede marks each Active Revision as Superseded whose commit no longer runs. A revision that was reactivated by a
// rollback becomes Converged instead. It has converged before, and its commit status must keep saying so.
func supersede(tx *state.Txn, running *object.RevisionSpec, now time.Time) {
	for _, rev := range slices.Collect(state.List[*object.Revision](tx, "")) {
		if rev.Status.Phase != object.RevisionActive || rev.Spec.Commit == running.CommitOf(rev.Spec.Submodule) {
			continue
		}
		superseded := rev.DeepCopy()
		superseded.Status.Phase = object.RevisionSuperseded
		if rev.IsRestored() {
			superseded.Status.Phase = object.RevisionConverged
		}
		superseded.Status.EndedAt = timestamp(now)
		superseded.Status.Message = ""
		tx.Require(rev) // the revision may have converged or failed meanwhile
		tx.SetStatus(superseded)
	}
}

// getOrCreateCluster returns the stored Cluster. It creates one if there is none.
func (e *syncEnv) getOrCreateCluster(tx *state.Txn) *object.Cluster {
	if cluster := tables.Cluster(tx); cluster != nil {
		return cluster
	}
	cluster := &object.Cluster{}
	cluster.Name = DerivedClusterID(e.Config)
	kube.Default(cluster)
	tx.Create(cluster)
	return cluster
}

// requireCluster makes tx retry if the Cluster changes concurrently. The status has several writers, and each writes
// the whole status. Call requireCluster before any write to the Cluster.
func requireCluster(tx *state.Txn) {
	if cluster := tables.Cluster(tx); cluster != nil {
		tx.Require(cluster)
	}
}

// recordHead writes the status of cluster, with the repository's head and the name of the active revision.
func (e *syncEnv) recordHead(tx *state.Txn, cluster *object.Cluster, tip head, active string) {
	changed := cluster.DeepCopy()
	changed.Status.Revision = active
	changed.Status.Edit(e.submodule, func(s *object.ClusterStatus) {
		s.Repo, s.Path = e.repo, e.Path
		s.Branch, s.Head = tip.branch, tip.hash.String()
		s.Error, s.ErrorAt = "", nil
		s.Waiting = nil
	})
	if changed.Status.Repo != OwnRepository {
		apimeta.RemoveStatusCondition(&changed.Status.Conditions, object.RepositoryNearlyFull)
	}
	tx.SetStatus(changed)
}

// updateStatus changes what the Cluster's status says about the repository. It writes nothing if that stays the same.
func (e *syncEnv) updateStatus(ctx context.Context, change func(*object.ClusterStatus)) error {
	return e.store.Mutate(ctx, func(tx *state.Txn) {
		e.getOrCreateCluster(tx)
		tables.UpdateClusterStatus(tx, func(s *object.ClusterStatus) { s.Edit(e.submodule, change) })
	})
}

// clearError clears the Cluster's error once the repository can be read again.
func (e *syncEnv) clearError(ctx context.Context, tip head) error {
	if status := e.status(e.store.View()); status.Error == "" && status.Waiting == nil {
		return nil
	}
	return e.updateStatus(ctx, func(status *object.ClusterStatus) {
		status.Error, status.ErrorAt = "", nil
		status.Waiting = nil
		status.Head = tip.hash.String()
	})
}

// recordError records why the repository cannot be read.
func (e *syncEnv) recordError(ctx context.Context, text string) error {
	return e.updateStatus(ctx, func(status *object.ClusterStatus) {
		if status.Repo == "" {
			status.Repo = e.repo
			status.Branch = e.Branch
			status.Path = e.Path
		}
		if status.Error == "" {
			status.ErrorAt = timestamp(time.Now())
		}
		status.Error = sanitizeText(text)
		if status.Waiting != nil && status.Waiting.Host == renderingHost {
			status.Waiting = nil
		}
	})
}
