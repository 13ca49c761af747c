// Package submodules has the rules for the submodules in spec.follow: which of their commits a revision has, and
// which task follows each. It does not use the network. Start at Read; ../DESIGN.md has the reasons.
package submodules

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Declared is what a commit of the cluster's repository says about its followed submodules.
type Declared struct {
	source.FollowSettings
	// Pins have no Commit yet. Their Repo and Branch are as .gitmodules has them.
	Pins     []object.Pin
	Problems []object.Problem
}

// Read returns an error only if the tree cannot be read.
func Read(ctx context.Context, tree filetree.Tree) (d Declared, err error) {
	files := source.NewRepository(tree, new(filetree.DirCache))
	d.FollowSettings, err = source.ReadFollowSettings(ctx, files)
	if err != nil || len(d.Follow) == 0 {
		return d, err
	}
	modules, err := remote.ReadModules(ctx, files.Tree())
	if failure, ok := remote.AsError(err); ok {
		d.Problems = []object.Problem{failure.Problem(gitmodules, 0, 0)}
		return d, nil
	}
	if err != nil {
		return d, err
	}
	for _, dir := range d.Follow {
		entry, err := files.Find(ctx, dir)
		if _, isAnswer := errors.AsType[*source.PathError](err); err != nil && !isAnswer {
			return d, err
		}
		pin := object.Pin{Path: dir, Gitlink: entry.ID}
		pin.Repo, pin.Branch = modules[dir].URL, modules[dir].Branch
		if entry.Path != dir || entry.Mode != filetree.ModeSubmodule || pin.Repo == "" {
			const text = "spec.follow names it, but the commit has no such submodule: add it with `mainstay follow URL`"
			d.Problems = append(d.Problems, Problem(pin, object.CodeUndeclaredReference, text))
		}
		d.Pins = append(d.Pins, pin)
	}
	return d, nil
}

const gitmodules = ".gitmodules"

// Title names a repository in a sentence.
func Title(submodule string) string { return cmp.Or(submodule, "the cluster's repository") }

// Problem returns a problem with a submodule as a whole.
func Problem(pin object.Pin, code object.ProblemCode, text string) object.Problem {
	return object.Problem{Path: gitmodules, Code: code, Message: display.OneLine("submodule " + pin.Path + ": " + text)}
}

// Continue gives a declared pin the commit that runs. If its branch is not followed yet, it stays without a Commit, and
// needs the branch's head. The gitlink is never enough: it would start old code on new data (P18).
func Continue(r state.Reader, declared object.Pin) object.Pin {
	running := tables.LatestRevision(r).Spec.Pin(declared.Name())
	if running.Repo == declared.Repo && running.Branch == cmp.Or(declared.Branch, running.Branch) {
		declared.Branch, declared.Commit = running.Branch, running.Commit
	}
	return declared
}

// TakesRefusedHead reports whether a commit moves a gitlink to a head that was rejected or held. Both repositories
// then move together, which a change needs that neither can make alone (P16).
func TakesRefusedHead(r state.Reader, pin object.Pin) bool {
	head, _ := tables.RevisionOf(r, pin.Name(), tables.StatusOf(r, pin.Name()).Head)
	return MovesToRefused(tables.LatestRevision(r).Spec.Pin(pin.Name()), pin, head)
}

// MovesToRefused is TakesRefusedHead for a client. head is the revision of the submodule's head, or nil.
func MovesToRefused(running, declared object.Pin, head *object.Revision) bool {
	if head == nil || head.Spec.Commit != declared.Gitlink || declared.Gitlink == running.Gitlink {
		return false
	}
	isFinal := func(p object.Problem) bool {
		return p.Code == object.CodeUntrustedCommit || p.Code == object.CodeCheckFailed
	}
	return head.IsRejectedOrHeld() && !slices.ContainsFunc(head.Status.Problems, isFinal)
}

// Restore returns the running pins, except that the projects in a scope have their earlier pins, or none.
func Restore(running, earlier []object.Pin, scope object.Scope) (pins []object.Pin) {
	before, now := object.RevisionSpec{Pins: earlier}, object.RevisionSpec{Pins: running}
	for _, pin := range running {
		if scope.Covers(pin.Name()) {
			pin = before.Pin(pin.Name())
		}
		if pin.Path != "" {
			pins = append(pins, pin)
		}
	}
	for _, pin := range earlier {
		if scope.Covers(pin.Name()) && now.Pin(pin.Name()).Path == "" {
			pins = append(pins, pin)
		}
	}
	return pins
}

// ForgetRefusals deletes the revisions which say that a commit does not run, when the cluster's repository takes it.
func ForgetRefusals(tx *state.Txn, taken []object.Pin) {
	for _, pin := range taken {
		rev, ok := tables.RevisionOf(tx, pin.Name(), pin.Commit)
		if ok && (rev.IsRejectedOrHeld() || rev.Status.RolledBack) {
			tx.Delete(rev)
		}
	}
}
