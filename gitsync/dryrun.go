package gitsync

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Proposal is a commit that the followed branch may move to.
type Proposal struct {
	Branch  string // without refs/heads/
	Commit  plumbing.Hash
	Objects storer.EncodedObjectStorer // must hold the commit, its history, and the active commit
	// NewCluster returns the Cluster for a store that has none yet. declared is the Cluster in the commit. If declared
	// is nil, the new Cluster is named derivedID.
	NewCluster func(derivedID string, declared *object.Cluster) *object.Cluster
}

// DryRunResult is what Follow would do with a commit.
type DryRunResult struct {
	Problems   []object.Problem // if not empty, the commit would be rejected
	Notes      []object.Problem
	Hold       *plan.Hold // if not nil, the commit would be held
	RolledBack bool       // the commit was rolled back earlier, and would not be retried
	// RepeatsFailure means that the commit would not be deployed, because it keeps a change that was rolled back.
	RepeatsFailure bool
	Desired        []plan.Desired
	Intent         plan.Intent
	Deletes        []string        // the claims whose data the commit message would delete, as namespace/name
	Transfers      []string        // the lines of the commit message that would restore or rename volumes
	NewCluster     *object.Cluster // the new Cluster, if the store has none
	// Unchecked means that an input was not available, so only Notes and NewCluster are set.
	Unchecked bool
}

// errDryRun aborts a transaction, so that it writes nothing.
var errDryRun = errors.New("dry run")

// DryRun returns what Follow would do if the branch moved to the commit. It runs the same code as Follow, but writes
// nothing, and decrypts no manifest.
func (p Proposal) DryRun(
	ctx context.Context, c Config, store *state.Store, metrics *Metrics, log *slog.Logger,
) (DryRunResult, error) {
	f, err := newFollower(c, store, metrics, log)
	if err != nil {
		return DryRunResult{}, err
	}
	defer f.repository.Close()
	proposed, err := readCommit(p.Objects, head{p.Branch, p.Commit})
	if err != nil {
		return DryRunResult{}, err
	}
	loaded := loadedCommit{commit: proposed, fetchedAt: time.Now(), isProposal: true}
	loaded.fetcher = f.ProposalInputs(store.View(), Pusher, f.commits.loader.Network())
	if err := f.commits.loadManifests(ctx, &loaded); err != nil {
		return DryRunResult{}, err
	}
	if problem, ok := Unavailable(loaded.problems); ok {
		return p.unchecked(ctx, f, loaded, problem)
	}
	loaded.desired = plan.KeepUnrendered(loaded.desired, PlanRules, store.View())
	plan.MaskEncrypted(loaded.desired, PlanRules, store.View())
	outcome := DryRunResult{Notes: loaded.notes, Desired: loaded.desired, Intent: loaded.intent}
	_, err = store.Update(ctx, func(tx *state.Txn) error {
		if tables.Cluster(tx) == nil {
			outcome.NewCluster = p.NewCluster(object.DeriveClusterID(rootCommit(loaded.commit), f.Path),
				plan.DesiredCluster(loaded.desired))
			outcome.NewCluster.Status.Branch = p.Branch
			tx.Create(outcome.NewCluster.DeepCopy())
		}
		earlier, known := state.Get[*object.Revision](tx, state.Key{Name: shortHash(loaded.hash)})
		result := f.applier.applyCommit(tx, loaded, time.Now())
		if !known || earlier.IsRejectedOrHeld() { // a commit message takes effect only once
			kept := func(claim string) bool { return slices.Contains(result.keptClaims, claim) }
			outcome.Deletes = slices.DeleteFunc(slices.Clone(loaded.deletes), kept)
		}
		outcome.Problems, outcome.Hold = result.problems, result.hold
		outcome.RolledBack, outcome.Transfers = result.skipped, result.transfers
		outcome.RepeatsFailure = result.repeats != nil
		if result.notes != nil {
			outcome.Notes = result.notes
		}
		return errDryRun
	})
	if !errors.Is(err, errDryRun) {
		return DryRunResult{}, err
	}
	return outcome, nil
}

// unchecked returns the result for a commit with an input that only its activation may fetch.
func (p Proposal) unchecked(
	ctx context.Context, f *follower, c loadedCommit, cause object.Problem,
) (DryRunResult, error) {
	cause.Message = "the commit is checked after the push, when the cluster has fetched from " + cause.Subject
	result := DryRunResult{Notes: []object.Problem{cause}, Unchecked: true}
	if tables.Cluster(f.store.View()) != nil {
		return result, nil
	}
	tree, err := load.Git(c.objects, c.hash, f.Path)
	if err != nil {
		return result, err
	}
	declared, err := clusterOf(ctx, tree)
	result.NewCluster = p.NewCluster(object.DeriveClusterID(rootCommit(c.commit), f.Path), declared)
	result.NewCluster.Status.Branch = p.Branch
	return result, err
}

// rootCommit returns the root commit of a history, which does not change as commits are added.
func rootCommit(c commit) string {
	root := c.hash
	for parents := c.parents; len(parents) > 0; {
		earlier, err := gitobject.GetCommit(c.objects, parents[0])
		if err != nil {
			break
		}
		root, parents = earlier.Hash, earlier.ParentHashes
	}
	return root.String()
}
