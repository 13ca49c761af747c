package checks

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxQueued bounds the Cluster's status. It covers a push each minute, with checks that take twenty.
const maxQueued = 20

func editQueue(tx *state.Txn, submodule string, edit func([]object.QueuedCommit) []object.QueuedCommit) {
	cluster := tables.Cluster(tx).DeepCopy()
	cluster.Status.Edit(submodule, func(s *object.ClusterStatus) { s.Queue = edit(s.Queue) })
	tx.SetStatus(cluster)
}

// enqueue makes room by dropping a red commit, or else a new one. The oldest are about to pass.
func enqueue(tx *state.Txn, submodule string, commit object.QueuedCommit) {
	editQueue(tx, submodule, func(queue []object.QueuedCommit) []object.QueuedCommit {
		if len(queue) < maxQueued {
			return append(queue, commit)
		}
		dropped := len(queue) - 1
		for dropped > 0 && queue[dropped].HasTrailers {
			dropped--
		}
		if red := slices.IndexFunc(queue, object.QueuedCommit.IsRed); red >= 0 {
			dropped = red
		}
		return append(slices.Delete(queue, dropped, dropped+1), commit)
	})
}

// Settle removes a commit that no longer waits. If it is active, the commits before it go too.
func Settle(tx *state.Txn, submodule, hash string) {
	if len(Queue(tx, submodule)) == 0 {
		return
	}
	isActive := tables.LatestRevision(tx).Spec.CommitOf(submodule) == hash
	isOwn := func(q object.QueuedCommit) bool { return q.Commit == hash }
	editQueue(tx, submodule, func(queue []object.QueuedCommit) []object.QueuedCommit {
		switch i := slices.IndexFunc(queue, isOwn); {
		case !isActive:
			return slices.DeleteFunc(queue, isOwn)
		case i >= 0:
			return queue[i+1:]
		}
		return nil // it is the head of the branch
	})
}

// Next returns the queued commit to process now, or "". That is the newest green one, unless an earlier one has
// trailers, which would be lost. Without a green one, it is a red one whose rejection is not recorded yet.
func Next(r state.Reader, submodule string) (hash string) {
	queue := Queue(r, submodule)
	for _, q := range queue {
		if q.State == object.CheckPassed && q.HasTrailers {
			return q.Commit
		}
		if q.State == object.CheckPassed {
			hash = q.Commit
		}
	}
	for _, q := range queue {
		if hash == "" && q.IsRed() && !isRejected(r, submodule, q) {
			hash = q.Commit
		}
	}
	return hash
}

func isRejected(r state.Reader, submodule string, q object.QueuedCommit) bool {
	rev, ok := tables.RevisionOf(r, submodule, q.Commit)
	return ok && rev.Status.Phase == object.RevisionRejected
}

// Queue returns the commits that wait, oldest first. submodule is "" for the cluster's repository.
func Queue(r state.Reader, submodule string) []object.QueuedCommit {
	return tables.StatusOf(r, submodule).Queue
}

// IsQueued reports whether a commit waits.
func IsQueued(r state.Reader, submodule, hash string) bool {
	return slices.ContainsFunc(Queue(r, submodule), func(q object.QueuedCommit) bool { return q.Commit == hash })
}
