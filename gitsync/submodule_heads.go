package gitsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/storer"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/mainstay-cluster/mainstay/gitsync/checks"
	"github.com/mainstay-cluster/mainstay/gitsync/submodules"
	"github.com/mainstay-cluster/mainstay/gitsync/verify"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// readSubmodules returns what a commit of the cluster's repository follows. The pins have the commits that run, if any.
func (c Config) readSubmodules(ctx context.Context, view state.Reader, of commit) (submodules.Declared, error) {
	tree, err := load.Git(of.objects, of.hash, c.Path)
	if err != nil {
		return submodules.Declared{}, err
	}
	declared, err := submodules.Read(ctx, tree)
	if err != nil || len(declared.Problems) > 0 {
		return declared, err
	}
	for i, pin := range declared.Pins {
		if pin.Branch == "." { // as in Git
			pin.Branch = of.branch
		}
		pin.Repo, err = c.locate(pin.Repo)
		if err != nil {
			declared.Problems = append(declared.Problems, submodules.Problem(pin, object.CodeInvalidValue, err.Error()))
		}
		declared.Pins[i] = submodules.Continue(view, pin)
	}
	return declared, nil
}

// Propose returns the files that a revision would have if the Config's branch moved to a commit.
func (t *Trees) Propose(
	ctx context.Context, objects storer.EncodedObjectStorer, hash plumbing.Hash,
) (load.Tree, []object.Problem, error) {
	tip := head{tables.StatusOf(t.view, t.config.submodule).Branch, hash}
	c := loadedCommit{commit: commit{head: tip, objects: objects}, isProposal: true}
	tree, err := t.ofCommit(ctx, &c)
	return tree, c.problems, err
}

// ofCommit sets c.spec, and returns the files that the commit's revision would have. It may set c.problems instead.
func (t *Trees) ofCommit(ctx context.Context, c *loadedCommit) (load.Tree, error) {
	c.spec, c.before = *t.Next(c.hash), &tables.LatestRevision(t.view).Spec
	if t.config.submodule != "" {
		for i, pin := range c.spec.Pins {
			if pin.Name() == t.config.submodule {
				c.spec.Pins[i].Branch = cmp.Or(pin.Branch, c.branch) // a missing project may have had none
			}
		}
		return t.Of(ctx, &c.spec, c.objects)
	}
	declared, err := t.config.readSubmodules(ctx, t.view, c.commit)
	c.baseBranch, c.spec.Pins, c.problems = c.branch, declared.Pins, declared.Problems
	if err != nil || len(c.problems) > 0 {
		return nil, err
	}
	taken := object.RevisionSpec{Pins: c.taken}
	for i, pin := range c.spec.Pins {
		c.spec.Pins[i] = cmp.Or(taken.Pin(pin.Name()), pin)
		switch {
		case c.isProposal && pin.Commit != "" && submodules.TakesRefusedHead(t.view, pin):
			c.spec.Pins[i].Commit = pin.Gitlink
		case c.spec.Pins[i].Commit != "":
		case c.isProposal:
			c.problems = []object.Problem{{Code: object.CodeUnavailable, Subject: pin.Repo}}
		default:
			return nil, errSuperseded // a rollback has removed it since takeHeads
		}
	}
	return t.Of(ctx, &c.spec, c.objects)
}

// takeHeads sets c.taken to the heads that a commit of the cluster's repository brings along, as for a new submodule or
// in a rebuild. It may set c.problems. If the commit must wait for one of them, the error is a *fetch.HostError. A
// rebuild does not wait: it takes the project as missing.
func (l *commitLoader) takeHeads(ctx context.Context, c *loadedCommit) error {
	if l.submodule != "" {
		return nil
	}
	if _, err := l.CheckSignature(ctx, c.objects, c.hash); err != nil {
		return nil // its files must not be read, and loadManifests says why
	}
	view := l.store.View()
	declared, err := l.readSubmodules(ctx, view, c.commit)
	if err != nil || len(declared.Problems) > 0 {
		return nil // loadManifests reports both
	}
	c.takenHeads = map[string]lastChange{}
	for _, pin := range declared.Pins {
		switch {
		case pin.Commit == "":
			err = l.fetchHead(ctx, &pin, c)
			if err != nil && mayLackProjects(view) {
				pin.Commit, err = object.NoCommit, nil
			}
		case submodules.TakesRefusedHead(view, pin):
			pin.Commit = pin.Gitlink
		default:
			continue
		}
		c.taken = append(c.taken, pin)
		if errors.As(err, new(*verify.UntrustedError)) {
			text := "commit " + display.ShortCommit(pin.Commit) + ": " + err.Error()
			c.problems = []object.Problem{submodules.Problem(pin, object.CodeUntrustedCommit, text)}
			return nil
		}
		if err == nil && len(trailer.Values(trailer.SkipChecks, c.message)) == 0 {
			err = l.checkHead(ctx, declared, pin)
		}
		if errors.Is(err, errUnusableChecks) {
			c.problems = []object.Problem{submodules.Problem(pin, object.CodeUnsupportedField, err.Error())}
			return nil
		}
		if err != nil {
			return &fetch.HostError{Host: pin.Name(), Reason: withoutUserinfo(err.Error())}
		}
	}
	return nil
}

// mayLackProjects reports whether the next revision is the first of a store, in which projects may be missing.
func mayLackProjects(r state.Reader) bool {
	return tables.StatusOf(r, "").Revision == "" && tables.Level(r) >= object.OwnVerdictsLevel
}

// lookUpHead returns the head of a submodule's branch.
func (c Config) lookUpHead(ctx context.Context, pin object.Pin) (head, error) {
	source, err := openRepository(c.For(pin))
	if err != nil {
		return head{}, err
	}
	defer source.Close()
	return source.head(ctx, pin.Branch)
}

// fetchHead gives a pin the head of its branch, and fetches and verifies that. No follower uses that copy yet.
func (l *commitLoader) fetchHead(ctx context.Context, pin *object.Pin, c *loadedCommit) error {
	tip, err := l.lookUpHead(ctx, *pin)
	if err != nil {
		return err
	}
	pin.Branch, pin.Commit = tip.branch, tip.hash.String()
	source, err := openRepository(l.For(*pin))
	if err != nil {
		return err
	}
	defer source.Close()
	if _, err := source.head(ctx, tip.branch); err != nil { // it learns how to sign in
		return err
	}
	objects, err := source.objects(ctx, tip, useCache)
	if err != nil {
		return err
	}
	if _, err := l.CheckSignature(ctx, objects, tip.hash); err != nil {
		return err
	}
	fetched, err := readCommit(objects, tip)
	c.takenHeads[pin.Name()] = lastChange{hash: pin.Commit, author: fetched.author}
	return err
}

// errUnusableChecks means that only other settings can help, so waiting would not.
var errUnusableChecks = errors.New("spec.checks cannot take effect")

// checkHead returns an error until the checks of a submodule's commit have passed. A rebuild does not ask.
func (l *commitLoader) checkHead(ctx context.Context, declared submodules.Declared, pin object.Pin) error {
	isFirst := l.status(l.store.View()).Revision == ""
	if len(declared.Checks) == 0 || l.OpenChecks == nil || isFirst {
		return nil
	}
	queue := []object.QueuedCommit{{Commit: pin.Commit, Checks: declared.Checks, Forge: declared.Forge}}
	poller := checks.Poller{Open: l.OpenChecks, Repo: l.For(pin).checkedRepository()}
	if _, err := poller.Open(poller.Repo, declared.Forge); err != nil {
		return fmt.Errorf("%w: %w", errUnusableChecks, err)
	}
	result := poller.Poll(ctx, checks.Branch{Name: pin.Branch}, queue)[pin.Commit]
	if result.State != object.CheckPassed {
		return fmt.Errorf("commit %s: %s", display.ShortCommit(pin.Commit), result.Text())
	}
	return nil
}

// dropInvalidProjects takes the followed projects that have problems in a rebuild as missing, so that the others start.
// It reports whether there were any. Their own followers then report the problems.
func (c *loadedCommit) dropInvalidProjects(problems []object.Problem) (hasDropped bool) {
	for i, pin := range c.taken {
		if !pin.IsMissing() && hasProblemIn(pin, problems) {
			c.taken[i].Commit, hasDropped = object.NoCommit, true
		}
	}
	return hasDropped
}

func hasProblemIn(pin object.Pin, problems []object.Problem) bool {
	return slices.ContainsFunc(problems, func(p object.Problem) bool { return strings.HasPrefix(p.Path, pin.Path+"/") })
}

// brokenProjects returns the followed projects that have some of a commit's problems, but are invalid without that
// commit too. A rollback can cause that, as when it takes away a variable that a newer commit needs.
func (l *commitLoader) brokenProjects(
	ctx context.Context, trees *Trees, c *loadedCommit, problems []object.Problem,
) []string {
	projectsWith := func(problems []object.Problem) sets.Set[string] {
		projects := sets.New[string]()
		for _, pin := range c.spec.Pins {
			if !hasMoved(c.before.Pin(pin.Name()), pin) && hasProblemIn(pin, problems) {
				projects.Insert(pin.Name())
			}
		}
		return projects
	}
	suspects := projectsWith(problems).Delete(c.submodule)
	if len(suspects) == 0 {
		return nil
	}
	tree, err := trees.Of(ctx, c.before, nil)
	if err != nil {
		return nil // the commit keeps its problems
	}
	running := Next{Tree: remote.WithFetcher(tree, storedInputs{view: trees.view}), Decrypt: !c.isProposal}
	_, _, problems, _ = LoadNext(ctx, l.loader, running, trees.view) // after an error, there are no problems
	return sets.List(suspects.Intersection(projectsWith(problems)))
}
