package gitsync

import (
	"cmp"
	"context"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/storer"
	corev1 "k8s.io/api/core/v1"

	gitobject "github.com/go-git/go-git/v5/plumbing/object"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/gitsync/intent"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// TargetOf returns the cluster of a store as the reader of one repository's commits.
func TargetOf(r state.Reader, submodule string) intent.Target {
	cluster := cmp.Or(tables.Cluster(r), &object.Cluster{})
	target := intent.TargetOf(cluster, submodule, slices.Collect(state.List[*object.Revision](r, "")))
	all := slices.Collect(state.List[*corev1.PersistentVolume](r, ""))
	target.HasNothingToKeep = !slices.ContainsFunc(all, volumes.CanBeKept)
	return target
}

// scopeOf returns the scope of this cluster once it follows a branch.
func (e *syncEnv) scopeOf(branch string) trailer.Scope {
	cluster := cmp.Or(tables.Cluster(e.store.View()), &object.Cluster{})
	return intent.ScopeOf(cluster.Name, branch, e.Path)
}

// printedScope is like scopeOf, for the lines that are printed. The stored branch may be an earlier one.
func (e *syncEnv) printedScope(branch string) trailer.Scope {
	scope := trailer.For(tables.Cluster(e.store.View()))
	scope.Branch = branch
	return scope
}

// readIntent reduces the message of a verified commit to what it asks of this cluster.
func (l *commitLoader) readIntent(ctx context.Context, c *loadedCommit) {
	view := l.store.View()
	target := TargetOf(view, l.submodule)
	target.Cluster = l.scopeOf(c.branch)
	commit := intent.Commit{
		Hash:    c.hash,
		Tree:    c.tree,
		Message: c.message,
		Objects: c.objects,
		History: l.history(ctx, c.objects),
	}
	isNew := isNewCommit(view, *c)
	if isNew {
		commit.Branches = func() (map[string]plumbing.Hash, error) { return l.branches(ctx) }
	}
	reading := intent.Read(commit, target)
	c.message, c.intent = reading.Message, reading.Intent
	c.intent.Scope = cmp.Or(c.intent.Scope, l.printedScope(c.branch))
	c.deletes = plan.DeletedVolumes(c.message)
	c.ignored = append(c.ignored, reading.Notes...)
	if !isNew {
		c.intent.Ambiguous, c.intent.OtherRenames = nil, nil // they would have no effect
	}
}

func (l *commitLoader) history(ctx context.Context, objects storer.EncodedObjectStorer) intent.History {
	if remote, ok := l.repository.(*remoteRepository); ok {
		return func(old plumbing.Hash, tips ...plumbing.Hash) ([]*gitobject.Commit, error) {
			return remote.commitsAfter(ctx, old, tips...)
		}
	}
	return intent.LocalHistory(ctx, objects)
}

func (l *commitLoader) branches(ctx context.Context) (map[string]plumbing.Hash, error) {
	refs, err := l.repository.listRefs(ctx)
	heads := map[string]plumbing.Hash{}
	for name, hash := range refs {
		if name.IsBranch() {
			heads[name.Short()] = hash
		}
	}
	return heads, err
}
