package gitsync

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/upgrade"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// checkUpgrade records what this version would do differently to the active commit, if another one has activated it.
// The notes say why that cannot be deferred. The error is that of the store.
func (f *follower) checkUpgrade(ctx context.Context) (notes []object.Problem, err error) {
	view := f.store.View()
	active, ok := state.Get[*object.Revision](view, state.Key{Name: tables.LastGoodRevision(view)})
	previous := upgrade.Current(view)
	isChecked := previous.Level >= object.Level && previous.Version == f.Version && !previous.Incomplete
	if !ok || isChecked || tables.Cluster(view).Status.Path != f.Path {
		return nil, nil
	}
	record := upgrade.Record{Level: object.Level, Version: f.Version}
	record.Deferrals, err = f.findDeferrals(ctx, view, active, previous)
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil:
		notes = f.reportIncomplete(active, err)
		record = previous
		record.Incomplete = true
	case len(record.Deferrals) > 0:
		f.log.Warn("the upgrade would change objects; they stay as they are, and `mainstay status` lists them",
			"objects", len(record.Deferrals))
	}
	_, err = f.store.Update(ctx, func(tx *state.Txn) error {
		if stored, ok := state.Get[*object.Revision](tx, state.KeyOf(active)); ok {
			changed := stored.DeepCopy()
			record.StoreIn(changed)
			tx.Update(changed)
		}
		return nil
	})
	return notes, err
}

// findDeferrals loads the commit of a revision, waives the problems of its objects, and compares them with the store.
func (f *follower) findDeferrals(
	ctx context.Context, view *state.Snapshot, rev *object.Revision, record upgrade.Record,
) ([]upgrade.Deferral, error) {
	commit := head{branch: rev.Spec.Branch, hash: plumbing.NewHash(rev.Spec.Commit)}
	objects, err := f.repository.objects(ctx, commit, useCache)
	if err != nil {
		objects, err = f.repository.objects(ctx, commit, rebuildWithHistory) // the branch may have moved on
	}
	if err != nil {
		return nil, err
	}
	tree, err := load.Git(objects, commit.hash, f.Path)
	if err != nil {
		return nil, err
	}
	tree = remote.WithFetcher(tree, storedInputs{view: view})
	waiveAll := func(object.Problem) bool { return true }
	set, problems, err := f.loader.LoadDecrypted(ctx, load.AsActivated(tree, record, waiveAll))
	if err != nil {
		return nil, err
	}
	if len(problems) > 0 {
		return nil, errors.New(problems[0].Text())
	}
	deferrals, err := plan.DeferChanges(set.Deferrals, Desired(set), PlanRules, view)
	return withoutViolations(deferrals, rev.Violations()), err
}

// withoutViolations removes the waivers for what the older version has rejected too, and then all empty deferrals.
func withoutViolations(deferrals []upgrade.Deferral, violations []object.Problem) (kept []upgrade.Deferral) {
	for _, d := range deferrals {
		d.Waivers = slices.DeleteFunc(d.Waivers, func(w upgrade.Waiver) bool {
			return slices.ContainsFunc(violations, func(p object.Problem) bool {
				return p.Code == w.Code && p.Subject == w.Policy // the list of violations may be truncated
			})
		})
		if !d.IsEmpty() {
			kept = append(kept, d)
		}
	}
	return kept
}

func (f *follower) reportIncomplete(active *object.Revision, err error) []object.Problem {
	reason := sanitizeText(withoutUserinfo(err.Error()))
	f.log.Warn("cannot defer the changes of the upgrade; the next commit must accept them",
		"commit", active.Name, "err", reason)
	const text = "this version cannot defer its changes to commit %s: %s"
	return []object.Problem{{Code: object.CodeSkipped, Message: fmt.Sprintf(text, active.Name, reason)}}
}

// LoadFunc is a Loader's Load or LoadDecrypted.
type LoadFunc func(context.Context, load.Tree) (load.Set, []object.Problem, error)

// LoadNext loads a tree as the cluster's next commit, which accepts some deferrals. The others apply.
func LoadNext(
	ctx context.Context, loadTree LoadFunc, tree load.Tree, r state.Reader, accepted []string,
) (set load.Set, desired []plan.Desired, problems []object.Problem, err error) {
	deferrals, notes := upgrade.Accept(upgrade.Current(r).Deferrals, accepted)
	set, problems, err = loadTree(ctx, load.WithDeferrals(tree, deferrals))
	set.Notes = append(notes, set.Notes...)
	if err != nil || len(problems) > 0 {
		return set, nil, problems, err
	}
	return set, plan.KeepDeferred(Desired(set), set.Deferrals, PlanRules, r), nil, nil
}
