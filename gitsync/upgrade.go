package gitsync

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/gitsync/load"
	"github.com/mainstay-cluster/mainstay/gitsync/load/remote"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/upgrade"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// checkUpgrade records what this version would do differently to the active commit, if another one has activated it.
// The notes say why that is unknown. The error is that of the store.
func (f *follower) checkUpgrade(ctx context.Context) (notes []object.Problem, err error) {
	view := f.store.View()
	active, ok := state.Get[*object.Revision](view, state.Key{Name: tables.LastGoodRevision(view)})
	previous := upgrade.Current(view)
	isChecked := previous.Level >= object.Level && previous.Version == f.Version
	if !ok || isChecked || tables.Cluster(view).Status.Path != f.Path {
		return nil, nil
	}
	set, problems, err := f.loadActivated(ctx, active, previous)
	if err != nil {
		return f.uncheckedNotes(active, err), context.Cause(ctx)
	}
	record := upgrade.Record{Level: object.Level, Deferrals: set.Deferrals}
	if len(problems) == 0 {
		record.Version = f.Version
		record.Deferrals = plan.DeferChanges(record.Deferrals, Desired(set), PlanRules, view)
	} else {
		notes = f.uncheckedNotes(active, errors.New(problems[0].Text()))
		if len(previous.Deferrals) > 0 { // they are more complete
			return notes, nil
		}
	}
	record.Deferrals = withoutViolations(record.Deferrals, active.Violations())
	if len(record.Deferrals) > 0 {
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

// loadActivated loads the commit of a revision, and waives the problems of its objects.
func (f *follower) loadActivated(
	ctx context.Context, rev *object.Revision, record upgrade.Record,
) (load.Set, []object.Problem, error) {
	commit := head{branch: rev.Spec.Branch, hash: plumbing.NewHash(rev.Spec.Commit)}
	objects, err := f.repository.objects(ctx, commit, useCache)
	if err != nil {
		return load.Set{}, nil, err
	}
	tree, err := load.Git(objects, commit.hash, f.Path)
	if err != nil {
		return load.Set{}, nil, err
	}
	tree = remote.WithFetcher(tree, storedInputs{view: f.store.View()})
	return f.loader.LoadDecrypted(ctx, load.AsActivated(tree, record, func(object.Problem) bool { return true }))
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

func (f *follower) uncheckedNotes(active *object.Revision, err error) []object.Problem {
	reason := sanitizeText(redact(err.Error()))
	f.log.Warn("cannot tell what the upgrade changes; run `mainstay plan` before the next commit",
		"commit", active.Name, "err", reason)
	const text = "what the upgrade changes is not deferred, because this version cannot load commit %s: %s"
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
