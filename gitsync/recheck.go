package gitsync

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/policy"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/exposure"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// A new leader may judge the active commit differently, after an upgrade or with a new flag. The commit stays active.
// Its Revision records which changes of the upgrade are deferred, and which violations the next commit has to fix.

// recheckActive loads the active commit again, and records both. It reports whether that commit is the head.
func (f *follower) recheckActive(ctx context.Context, tip head) (isHead bool, notes []object.Problem, err error) {
	if f.submodule != "" && f.isActive(tip) {
		return true, nil, nil
	}
	if err := f.turn.Acquire(ctx, 1); err != nil {
		return false, nil, err
	}
	defer f.turn.Release(1)
	notes, err = f.commits.checkUpgrade(ctx)
	if err != nil || !f.isActive(tip) {
		return false, notes, err
	}
	return true, notes, f.checkPolicies(ctx, tip)
}

// reload opens a commit that the cluster knows, with the inputs that are in the store.
func (l *commitLoader) reload(ctx context.Context, known head) (loadedCommit, error) {
	objects, err := l.repository.objects(ctx, known, cacheOnly)
	if err != nil {
		return loadedCommit{}, err
	}
	c, err := readCommit(objects, known)
	return loadedCommit{commit: c, fetcher: storedInputs{view: l.store.View()}}, err
}

// checkPolicies records the violations of the active head. It also fills the loader's cache, so that only changed files
// are decoded for the next commit. It never fetches, and its only error is errSuperseded.
func (f *follower) checkPolicies(ctx context.Context, tip head) error {
	c, err := f.commits.reload(ctx, tip)
	if err == nil {
		err = f.loadUnlessSuperseded(ctx, &c)
	}
	if errors.Is(err, errSuperseded) {
		return err
	}
	if err != nil || !f.isActiveCommit(f.store.View(), tip) {
		return nil
	}
	if violations := Violations(c.problems); len(violations) > 0 {
		f.log.Warn("the active commit violates policies; it stays active, but the next commit must fix them",
			"commit", shortHash(c.hash), "problems", len(violations), "first", violations[0].Text())
	}
	revision := state.Key{Name: tables.LastGoodRevision(f.store.View())}
	err = f.store.Mutate(ctx, func(tx *state.Txn) { state.Edit(tx, revision, c.storeViolations) })
	if err != nil {
		f.log.Debug("record the violations", "err", err) // the next leader tries again
	}
	return nil
}

func (c *loadedCommit) storeViolations(rev *object.Revision) {
	rev.SetViolations(Violations(c.problems))
}

// checkUpgrade records what this version would do differently to the active commit, if another one has activated it.
// The notes say why that cannot be deferred. The error is that of the store.
func (l *commitLoader) checkUpgrade(ctx context.Context) (notes []object.Problem, err error) {
	view := l.store.View()
	active, ok := state.Get[*object.Revision](view, state.Key{Name: tables.LastGoodRevision(view)})
	previous := upgrade.Current(view)
	isChecked := previous.Level >= object.Level && previous.Version == l.Version && !previous.Incomplete
	needsCheck := ok && !isChecked && previous.Err == nil // no comparison finds the rules that were deferred
	if !needsCheck || tables.Cluster(view).Status.Path != l.Path {
		return nil, nil
	}
	record := upgrade.Record{Level: object.Level, Version: l.Version}
	var desired []plan.Desired
	record.Deferrals, desired, err = l.findDeferrals(ctx, view, active, previous)
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil:
		notes = l.reportIncomplete(active, err)
		record = previous
		record.Incomplete = true
	case len(record.Deferrals) > 0:
		l.log.Warn("the upgrade would change objects; they stay as they are, and `mainstay status` lists them",
			"objects", len(record.Deferrals))
	}
	return notes, l.store.Mutate(ctx, func(tx *state.Txn) {
		state.Edit(tx, state.KeyOf(active), record.StoreIn)
		plan.RecordProtections(tx, desired)
	})
}

// findDeferrals loads the commit of a revision, waives the problems of its objects, and compares them with the store.
// It also returns those objects.
func (l *commitLoader) findDeferrals(
	ctx context.Context, view *state.Snapshot, rev *object.Revision, record upgrade.Record,
) ([]upgrade.Deferral, []plan.Desired, error) {
	own := l.own()
	own.Branch = tables.StatusOf(view, "").Branch
	if base, ok := tables.RunningRevision(view, ""); ok {
		own.Branch = base.Spec.Branch
	}
	trees := own.OpenTrees(view).OrFetch() // the branch may have moved on
	defer trees.Close()
	tree, err := trees.Of(ctx, &rev.Spec, nil)
	if err != nil {
		return nil, nil, err
	}
	inputs := storedInputs{view, fetcherFunc(l.fetchCommit)}
	set, problems, err := l.loader.LoadWith(ctx, remote.WithFetcher(tree, inputs), load.Options{
		Decrypt:   true,
		Branch:    own.Branch,
		Deferrals: record.Deferrals,
		Accepted:  &load.Accepted{Level: record.Level, MayWaive: func(object.Problem) bool { return true }},
	})
	if err != nil {
		return nil, nil, err
	}
	if len(problems) > 0 {
		return nil, nil, errors.New(problems[0].Text())
	}
	desired := Desired(set)
	deferrals, err := plan.DeferChanges(set.Deferrals, desired, PlanRules, view)
	return withoutViolations(deferrals, rev.Violations()), desired, err
}

// fetchCommit fetches an input that is not stored, if it names one commit. An older version has not read submodules.
func (l *commitLoader) fetchCommit(ctx context.Context, request remote.Request) (remote.Download, error) {
	if request.Type != remote.Git || !plumbing.IsHash(request.Revision) {
		return remote.Download{}, remote.Unavailable(remote.HostOf(request.URL), "the cluster has no copy of the input")
	}
	request.Secrets = readSecrets(ctx, l.store.View(), request.Secrets)
	return l.newServerFetcher(l.loader.Network()).Fetch(ctx, request)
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

func (l *commitLoader) reportIncomplete(active *object.Revision, err error) []object.Problem {
	reason := sanitizeText(withoutUserinfo(err.Error()))
	l.log.Warn("cannot defer the changes of the upgrade; the next commit must accept them",
		"commit", active.Name, "err", reason)
	const text = "this version cannot defer its changes to commit %s: %s"
	return []object.Problem{{Code: object.CodeSkipped, Message: fmt.Sprintf(text, active.Name, reason)}}
}

// staysActive reports whether the branch has returned to the active commit, and its only problems are violations.
func (a *applier) staysActive(r state.Reader, c loadedCommit) bool {
	return a.isActiveCommit(r, c.head) && len(c.problems) > 0 && len(Violations(c.problems)) == len(c.problems)
}

// Violations returns the problems or notes that come from policies.
func Violations(problems []object.Problem) []object.Problem {
	return slices.DeleteFunc(slices.Clone(problems), func(p object.Problem) bool { return !policy.IsViolation(p) })
}

// Next is a tree that may become the cluster's next commit.
type Next struct {
	Tree     load.Tree
	Branch   string   // "" for the one that the cluster follows
	Accepted []string // the deferrals that it accepts; the others apply
	Decrypt  bool     // see load.Options
	Contexts load.Contexts
	Omitted  []string // see load.Options
}

// LoadNext loads a tree as the cluster's next commit.
func LoadNext(
	ctx context.Context, loader *load.Loader, next Next, r state.Reader,
) (set load.Set, desired []plan.Desired, problems []object.Problem, err error) {
	deferrals, notes := upgrade.Accept(upgrade.Current(r).Deferrals, next.Accepted)
	options := load.Options{Decrypt: next.Decrypt, Branch: next.Branch, Deferrals: deferrals}
	options.Contexts, options.Omitted = next.Contexts, next.Omitted
	options.ActiveBuilds = slices.Collect(state.List[*object.ImageBuild](r, ""))
	if cluster := tables.Cluster(r); cluster != nil && next.Branch == "" {
		options.Branch = cluster.Status.Branch
	}
	set, problems, err = loader.LoadWith(ctx, next.Tree, options)
	set.Notes = append(notes, set.Notes...)
	if err != nil || len(problems) > 0 {
		return set, nil, problems, err
	}
	desired = plan.KeepDeferred(Desired(set), set.Deferrals, PlanRules, r)
	set.Notes = append(set.Notes, exposure.Notes(desired, set.Deferrals, r)...)
	return set, desired, nil, nil
}
