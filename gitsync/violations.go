package gitsync

import (
	"context"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/policy"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// The active commit can violate a policy that did not apply when it was activated, such as after an upgrade or with a
// new flag. It stays active, and its Revision records what the next commit has to fix.

// checkActive records the violations of the active commit, which has been loaded again.
func (f *follower) checkActive(ctx context.Context, c loadedCommit) {
	violations := violationsIn(c.problems)
	if len(violations) > 0 {
		f.log.Warn("the active commit violates policies; it stays active, but the next commit must fix them",
			"commit", shortHash(c.hash), "problems", len(violations), "first", violations[0].Text())
	}
	rev, ok := f.activeRevision(f.store.View(), c)
	if !ok || len(violations)+len(rev.Violations()) == 0 {
		return
	}
	_, err := f.store.Update(ctx, func(tx *state.Txn) error {
		f.recordViolations(tx, c)
		return nil
	})
	if err != nil {
		f.log.Debug("record the violations", "err", err) // the next leader tries again
	}
}

// staysActive reports whether the branch has returned to the active commit, and its only problems are violations.
func (f *follower) staysActive(r state.Reader, c loadedCommit) bool {
	_, active := f.activeRevision(r, c)
	return active && len(c.problems) > 0 && len(violationsIn(c.problems)) == len(c.problems)
}

// keepActive records that the branch is at the active commit.
func (f *follower) keepActive(tx *state.Txn, c loadedCommit) {
	status := f.repositoryStatus(c.head)
	status.Revision = RevisionName(c.hash.String())
	setStatus(tx, tables.Cluster(tx), status)
	f.recordViolations(tx, c)
}

func (f *follower) recordViolations(tx *state.Txn, c loadedCommit) {
	rev, ok := f.activeRevision(tx, c)
	if !ok {
		return
	}
	changed := rev.DeepCopy()
	changed.SetViolations(violationsIn(c.problems))
	if !slices.Equal(changed.Violations(), rev.Violations()) {
		tx.Update(changed)
	}
}

// activeRevision returns the Revision of a commit, if that commit is active.
func (f *follower) activeRevision(r state.Reader, c loadedCommit) (*object.Revision, bool) {
	name, cluster := RevisionName(c.hash.String()), tables.Cluster(r)
	if cluster == nil || cluster.Status.Revision != name {
		return nil, false
	}
	if cluster.Status.Repo != f.repo || cluster.Status.Path != f.Path {
		return nil, false
	}
	rev, ok := state.Get[*object.Revision](r, state.Key{Name: name})
	return rev, ok && !rev.IsRejectedOrHeld()
}

func violationsIn(problems []object.Problem) []object.Problem {
	return slices.DeleteFunc(slices.Clone(problems), func(p object.Problem) bool { return !policy.IsViolation(p) })
}
