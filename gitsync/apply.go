package gitsync

import (
	"context"
	"time"

	"github.com/mainstay-cluster/mainstay/gitsync/checks"
	"github.com/mainstay-cluster/mainstay/gitsync/submodules"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// applier plans a loaded commit, and stores the outcome. It has no repository: all that it needs is in the commit.
type applier struct {
	*syncEnv
	effects chan effectJob // capacity maxEffectJobs
}

// syncResult is the result of processing a commit. The commit was rejected if problems is set, held if hold is set, and
// otherwise activated.
type syncResult struct {
	counts     plan.Counts
	problems   []object.Problem
	hold       *plan.Hold
	keptClaims []string // claims that the commit's message names, but whose data is not deleted
	transfers  []string // the lines of the commit's message that restore or rename volumes
	notes      []object.Problem
	version    state.Version
	effect     *effectJob // nil if there is nothing to simulate
	isQueued   bool       // it waits for its checks, or for a rerun of them
	// skipped means that the commit was rolled back earlier, so it is not tried again.
	skipped bool
	// repeats is set if the commit is not activated, because it would fail as that revision did.
	repeats *object.Revision
}

// storeCommit activates, holds or rejects a commit in one transaction.
func (a *applier) storeCommit(ctx context.Context, c loadedCommit) (syncResult, error) {
	if err := a.ClusterLock.Acquire(ctx, 1); err != nil {
		return syncResult{}, err
	}
	defer a.ClusterLock.Release(1)
	var result syncResult
	version, err := a.store.Update(ctx, func(tx *state.Txn) error {
		if a.isOutdated(tx, c) {
			return errSuperseded
		}
		result = a.applyCommit(tx, c, time.Now())
		a.recordVerification(tx, c)
		if !result.isQueued {
			checks.Settle(tx, a.submodule, c.hash.String())
		}
		return nil
	})
	result.version = version
	return result, err
}

// applyCommit applies all of a commit, or only records in its Revision why it is rejected or held.
func (a *applier) applyCommit(tx *state.Txn, c loadedCommit, now time.Time) syncResult {
	requireCluster(tx)
	if skipped := a.wasRolledBack(tx, c); skipped || a.staysActive(tx, c) {
		a.recordHead(tx, tables.Cluster(tx), c.head, tables.LastGoodRevision(tx))
		if !skipped {
			state.Edit(tx, state.Key{Name: tables.LastGoodRevision(tx)}, c.storeViolations)
		}
		return syncResult{skipped: skipped}
	}
	p, result := a.planCommit(tx, &c)
	switch {
	case len(result.problems) > 0:
		a.recordRejected(tx, c, result.problems, now)
	case result.repeats != nil:
		a.recordRepeated(tx, c, result.repeats, now)
	case result.hold != nil:
		deletes, _ := allowedDeletes(tx, c)
		a.recordHeld(tx, c, p, result.hold, now)
		storeInputs(tx, c.downloads, now)
		result.effect = a.recordPlan(tx, c, p, deletes)
	case a.admit(tx, &c, p, &result, now):
		a.activate(tx, c, p, &result, now)
	}
	return result
}

// planCommit returns the plan of a commit, and the first reason why the commit must not be activated, if any.
func (a *applier) planCommit(tx *state.Txn, c *loadedCommit) (*plan.Plan, syncResult) {
	c.notes = append(plan.MessageNotes(c.message), c.notes...) // A Revision keeps only the first notes.
	var p plan.Plan
	result := syncResult{problems: c.problems}
	if len(result.problems) == 0 {
		scope := object.Scope{Only: c.submodule, Except: append(c.spec.MissingProjects(), c.omitted...)}
		p, result.problems = plan.ComputeIn(scope, c.desired, PlanRules, tx)
	}
	if len(result.problems) == 0 {
		p.SetIntent(tx, c.intent)
		c.notes = append(p.IntentNotes(), c.notes...)
		result.problems = a.requestTransfers(tx, c, &p)
	}
	result.transfers, result.notes = p.TransferTrailers(), c.notes
	isValid := len(result.problems) == 0
	if isValid && len(result.transfers) == 0 { // its message may hold a rescue, which takes effect now or never
		result.repeats = repeatedFailure(tx, *c)
	}
	if isValid && result.repeats == nil {
		result.hold = holdOf(tx, *c, &p)
	}
	return &p, result
}

// activate writes a plan together with its Revision, and completes result.
func (a *applier) activate(tx *state.Txn, c loadedCommit, p *plan.Plan, result *syncResult, now time.Time) {
	if a.submodule != "" {
		c.message = "" // it has confirmed its own deletions, but may not stop the workloads that a rebuild has found
	}
	c.notes = append(uncheckedPasswordNotes(tables.Cluster(tx), c), c.notes...)
	c.notes = append(p.ReplacedVolumeNotes(tx, c.deletes), c.notes...)
	if a.OnActivate != nil {
		a.OnActivate(a.store.View(), c.desired, p)
	}
	plan.Apply(tx, *p, c.provenance(), now)
	deleted, kept := deleteVolumes(tx, c, now)
	result.keptClaims = kept
	c.notes = append(keptClaimNotes(kept), c.notes...)
	c.requestedDeletions = object.RequestedDeletions{
		ClaimCount: len(deleted),
		Claims:     deleted,
		Workloads:  plan.StoppedWorkloads(tables.Cluster(tx), c.message),
	}
	recommendClusterID(tables.Cluster(tx), &c)
	result.notes = c.notes
	a.recordActive(tx, c, p, now)
	submodules.ForgetRefusals(tx, c.taken)
	recordClusterKey(tx, c.clusterKey)
	storeInputs(tx, c.downloads, now)
	result.effect = a.recordPlan(tx, c, p, deleted)
	result.counts = p.Counts // keeping the whole plan would hold it in memory until tx is stored
}

// reportResult logs the outcome of a commit and updates the metrics. since is when its head was first seen.
func (a *applier) reportResult(c loadedCommit, result syncResult, since time.Time) {
	took := time.Since(since)
	a.metrics.activation.Observe(took.Seconds())
	log := a.log.With("commit", shortHash(c.hash), "branch", c.branch, "took", took)
	if result.skipped {
		log.Info("skipping commit that was rolled back; push an empty commit to retry")
		return
	}
	if result.repeats != nil {
		log.Warn("skipping commit that keeps a change which was rolled back; push an empty commit to retry",
			"failed", result.repeats.Name)
		return
	}
	if len(result.problems) > 0 {
		a.metrics.revisions.WithLabelValues("rejected").Inc()
		first := result.problems[0]
		log.Warn("commit rejected", "problems", len(result.problems),
			"path", first.Path, "line", first.Line, "problem", first.Message)
		return
	}
	if result.isQueued {
		log.Info("commit waits for its checks")
		return
	}
	if hold := result.hold; hold != nil {
		a.metrics.revisions.WithLabelValues("held").Inc()
		log.Warn("commit held until a commit message confirms it", "reason", hold.Reason(), "confirm", hold.Confirm)
		return
	}
	a.metrics.revisions.WithLabelValues("active").Inc()
	if len(result.keptClaims) > 0 {
		log.Warn("volume data not deleted although the commit message requests it: "+
			"the claims have no data or are still declared, or the commit is not new to this cluster",
			"claims", result.keptClaims)
	}
	n := result.counts
	log.Info("commit activated", "created", n.Created, "changed", n.Changed+n.Replaced, "deleted", n.Deleted,
		"untouched", n.Untouched, "version", uint64(result.version))
}
