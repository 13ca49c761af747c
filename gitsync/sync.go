package gitsync

import (
	"context"
	"errors"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// PlanRules are the parts of Kubernetes' own code that a plan needs.
var PlanRules = plan.Rules{Default: kube.Default, ValidateUpdate: kube.ValidateUpdate, Message: kube.Message}

// Desired converts loaded objects into the input of a plan.
func Desired(set load.Set) []plan.Desired {
	out := make([]plan.Desired, len(set.Objects))
	for i := range set.Objects {
		o := &set.Objects[i]
		obj, kind, declared := o.Stored()
		out[i] = plan.Desired{
			Object:     obj,
			Kind:       kind,
			Declared:   declared,
			Path:       o.Path,
			Line:       o.Line,
			Position:   o.Position,
			Encrypted:  o.Encrypted,
			Generated:  o.Generated,
			Kept:       o.Kept,
			Protection: o.Application.Protection(),
		}
		if o.IsFromCompose() {
			out[i].ComposeKey = o.ComposeKey
		}
		if app := o.Application; app != nil && app.Digest != "" {
			out[i].Hidden = plan.HiddenValues{Application: app.ID.String(), Digest: app.Digest}
		}
	}
	for _, inventory := range set.Inventories {
		out = append(out, plan.Desired{
			Object:     inventory.Inventory,
			Kind:       object.KindOf(inventory.Inventory),
			Declared:   inventory.JSON,
			Keys:       inventory.Keys,
			Path:       inventory.Path,
			Line:       inventory.Line,
			Hidden:     plan.HiddenValues{Application: inventory.Title(), Digest: inventory.Spec.Digest},
			Protection: inventory.Protection,
		})
	}
	return out
}

// loadedCommit is a commit with the objects that it declares, or the problems for which it is rejected.
type loadedCommit struct {
	commit
	verification
	intent      plan.Intent
	deletes     []string // the claims whose data the message asks to delete, as namespace/name
	desired     []plan.Desired
	problems    []object.Problem
	notes       []object.Problem
	upgrade     upgrade.Record
	fetchedAt   time.Time
	lastChanges map[string]lastChange  // the last change of each file, as far as the history was read
	sourceFiles map[state.Key][]string // by the key of a Source; see sourceFiles
	// unrelated is the full hash of the active commit if that commit shares no history with this one. See
	// compareWithActive.
	unrelated          string
	skipped            []string                  // full hashes of the earlier commits of the same push
	requestedDeletions object.RequestedDeletions // what the commit message deletes; set on activation
	baseline           object.Baseline           // set on activation
	clusterKey         string                    // the fingerprint of the commit's cluster key, or ""
	isEmpty            bool                      // it changes no file
	isProposal         bool                      // it is only checked, so nothing may be decrypted

	fetcher   remote.Fetcher
	inputs    []object.RemoteInput
	downloads map[string][]byte // the inputs that the store lacks, by digest
}

// syncCommit activates the commit at the branch's head, or records why it is rejected. If it returns an error, nothing
// has been written, and step names the step that failed.
func (f *follower) syncCommit(ctx context.Context, tip head, since time.Time) (step string, err error) {
	isActive, upgradeNotes, err := f.recheckActive(ctx, tip)
	if isActive {
		f.rejectedBy = nil
	}
	if err != nil || isActive {
		return "activate", err
	}
	var loaded loadedCommit
	if err := f.withCommit(ctx, tip, func(c commit) error {
		loaded = loadedCommit{commit: c, fetchedAt: time.Now(), fetcher: f.headInputs(ctx, tip)}
		return f.loadHead(ctx, &loaded)
	}); err != nil {
		if errors.As(err, new(*unreachableError)) {
			return "fetch", err
		}
		return "load", err
	}
	loaded.notes = append(upgradeNotes, loaded.notes...)
	result, err := f.storeCommit(ctx, loaded)
	if err != nil {
		return "activate", err
	}
	f.rejectedBy = loaded.rejectedBy
	f.reportResult(loaded, result, since)
	f.queueEffect(result.effect)
	return "", nil
}

// loadManifests verifies a commit, loads its manifests, and finds out who last changed the files of new and changed
// objects.
func (f *follower) loadManifests(ctx context.Context, c *loadedCommit) error {
	if err := f.verifyCommit(ctx, c); err != nil || len(c.problems) > 0 {
		return err
	}
	f.readIntent(ctx, c)
	f.addConfirmation(c)
	start, parsed := time.Now(), f.loader.Stats().Parsed
	defer func() {
		f.metrics.load.Observe(time.Since(start).Seconds())
		f.metrics.decoded.Add(float64(f.loader.Stats().Parsed - parsed))
	}()
	tree, err := load.Git(c.objects, c.hash, f.Path)
	if errors.Is(err, load.ErrNoPath) {
		// The commit is readable but does not contain the directory. This must reject the commit, not delete
		// everything.
		const message = "is not a directory in this commit, so nothing was applied: check --path"
		c.problems = []object.Problem{{Path: f.Path, Message: message, Code: object.CodeNoObjects}}
		return nil
	}
	if err != nil {
		return err
	}
	c.unrelated, c.skipped = f.compareWithActive(ctx, c.commit)
	view := f.store.View()
	c.isEmpty = changesNoFile(view, c.commit)
	next := Next{Tree: remote.WithFetcher(tree, c.fetcher), Branch: c.branch, Decrypt: !c.isProposal}
	if isNewCommit(view, *c) {
		next.Accepted = upgrade.Accepted(c.message)
	}
	set, desired, problems, err := LoadNext(ctx, f.loader, next, view)
	c.notes = append(c.ignored, set.Notes...)
	if err != nil || len(problems) > 0 {
		c.problems = problems
		return err
	}
	if err := c.keepInputs(ctx, f.store.View(), set.Inputs); err != nil {
		return err
	}
	f.rememberBranches(set.Inputs)
	c.desired = desired
	c.upgrade = upgrade.Record{Level: object.Level, Version: f.Version, Deferrals: set.Deferrals}
	if f.Rewrite != nil {
		c.desired, err = f.Rewrite(c.desired)
		if err != nil {
			return err
		}
	}
	f.findBuildFiles(ctx, view, c, next.Tree)
	c.sourceFiles = sourceFiles(set, c.desired, view)
	c.lastChanges = f.findLastChanges(ctx, c)
	return f.checkClusterKey(ctx, tree, c)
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
	// skipped means that the commit was rolled back earlier, so it is not tried again.
	skipped bool
	// repeats is set if the commit is not activated, because it would fail as that revision did.
	repeats *object.Revision
}

// storeCommit activates, holds or rejects a commit in one transaction.
func (f *follower) storeCommit(ctx context.Context, c loadedCommit) (syncResult, error) {
	if err := f.ClusterLock.Acquire(ctx, 1); err != nil {
		return syncResult{}, err
	}
	defer f.ClusterLock.Release(1)
	var result syncResult
	version, err := f.store.Update(ctx, func(tx *state.Txn) error {
		result = f.applyCommit(tx, c, time.Now())
		recordVerification(tx, c)
		return nil
	})
	result.version = version
	return result, err
}

// applyCommit applies all of a commit, or only records in its Revision why it is rejected or held.
func (f *follower) applyCommit(tx *state.Txn, c loadedCommit, now time.Time) syncResult {
	requireCluster(tx)
	if f.wasRolledBack(tx, c) {
		f.recordHead(tx, tables.Cluster(tx), c.head, tables.LastGoodRevision(tx))
		return syncResult{skipped: true}
	}
	if f.staysActive(tx, c) {
		f.recordHead(tx, tables.Cluster(tx), c.head, shortHash(c.hash))
		state.Edit(tx, state.Key{Name: shortHash(c.hash)}, c.storeViolations)
		return syncResult{}
	}
	c.notes = append(plan.MessageNotes(c.message), c.notes...) // A Revision keeps only the first notes.
	var p plan.Plan
	result := syncResult{problems: c.problems}
	if len(result.problems) == 0 {
		p, result.problems = plan.Compute(c.desired, PlanRules, tx)
	}
	if len(result.problems) == 0 {
		p.SetIntent(tx, c.intent)
		c.notes = append(p.IntentNotes(), c.notes...)
		result.problems = f.requestTransfers(tx, &c, &p)
	}
	result.transfers = p.TransferTrailers()
	result.notes = c.notes
	if len(result.problems) > 0 {
		f.recordRejected(tx, c, result.problems, now)
		return result
	}
	if len(result.transfers) == 0 { // its message may hold a rescue, which takes effect now or never
		result.repeats = repeatedFailure(tx, c)
	}
	if result.repeats != nil {
		f.recordRepeated(tx, c, result.repeats, now)
		return result
	}
	result.hold = holdOf(tx, c, &p)
	if result.hold != nil {
		deletes, _ := allowedDeletes(tx, c)
		f.recordHeld(tx, c, &p, result.hold, now)
		storeInputs(tx, c.downloads, now)
		result.effect = f.recordPlan(tx, c, &p, deletes)
		return result
	}
	c.notes = append(uncheckedPasswordNotes(tables.Cluster(tx), c), c.notes...)
	if f.OnActivate != nil {
		f.OnActivate(f.store.View(), c.desired, &p)
	}
	plan.Apply(tx, p, c.provenance(), now)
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
	f.recordActive(tx, c, &p, now)
	recordClusterKey(tx, c.clusterKey)
	storeInputs(tx, c.downloads, now)
	result.effect = f.recordPlan(tx, c, &p, deleted)
	result.counts = p.Counts // keeping the whole plan would hold it in memory until tx is stored
	return result
}

// reportResult logs the outcome of a commit and updates the metrics. since is when its head was first seen.
func (f *follower) reportResult(c loadedCommit, result syncResult, since time.Time) {
	took := time.Since(since)
	f.metrics.activation.Observe(took.Seconds())
	log := f.log.With("commit", shortHash(c.hash), "branch", c.branch, "took", took)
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
		f.metrics.revisions.WithLabelValues("rejected").Inc()
		first := result.problems[0]
		log.Warn("commit rejected", "problems", len(result.problems),
			"path", first.Path, "line", first.Line, "problem", first.Message)
		return
	}
	if hold := result.hold; hold != nil {
		f.metrics.revisions.WithLabelValues("held").Inc()
		log.Warn("commit held until a commit message confirms it", "reason", hold.Reason(), "confirm", hold.Confirm)
		return
	}
	f.metrics.revisions.WithLabelValues("active").Inc()
	if len(result.keptClaims) > 0 {
		log.Warn("volume data not deleted although the commit message requests it: "+
			"the claims have no data or are still declared, or the commit is not new to this cluster",
			"claims", result.keptClaims)
	}
	n := result.counts
	log.Info("commit activated", "created", n.Created, "changed", n.Changed+n.Replaced, "deleted", n.Deleted,
		"untouched", n.Untouched, "version", uint64(result.version))
}
