package checks

import (
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxQueued bounds the Cluster's status. It covers a push each minute, with checks that take twenty.
const maxQueued = 20

func editQueue(tx *state.Txn, edit func([]object.QueuedCommit) []object.QueuedCommit) {
	cluster := tables.Cluster(tx).DeepCopy()
	cluster.Status.Queue = edit(cluster.Status.Queue)
	tx.SetStatus(cluster)
}

// enqueue makes room by dropping a red commit, or else a new one. The oldest are about to pass.
func enqueue(tx *state.Txn, commit object.QueuedCommit) {
	editQueue(tx, func(queue []object.QueuedCommit) []object.QueuedCommit {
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
func Settle(tx *state.Txn, hash string) {
	cluster := tables.Cluster(tx)
	if cluster == nil || len(cluster.Status.Queue) == 0 {
		return
	}
	isActive := cluster.Status.Revision != "" && strings.HasPrefix(hash, cluster.Status.Revision)
	isOwn := func(q object.QueuedCommit) bool { return q.Commit == hash }
	editQueue(tx, func(queue []object.QueuedCommit) []object.QueuedCommit {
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
func Next(r state.Reader) (hash string) {
	queue := Queue(r)
	for _, q := range queue {
		if q.State == object.CheckPassed && q.HasTrailers {
			return q.Commit
		}
		if q.State == object.CheckPassed {
			hash = q.Commit
		}
	}
	for _, q := range queue {
		if hash == "" && q.IsRed() && !isRejected(r, q) {
			hash = q.Commit
		}
	}
	return hash
}

func isRejected(r state.Reader, q object.QueuedCommit) bool {
	for rev := range state.List[*object.Revision](r, "") {
		if rev.Spec.Commit == q.Commit {
			return rev.Status.Phase == object.RevisionRejected
		}
	}
	return false
}

// Queue returns the commits that wait, oldest first.
func Queue(r state.Reader) []object.QueuedCommit {
	if cluster := tables.Cluster(r); cluster != nil {
		return cluster.Status.Queue
	}
	return nil
}

// IsQueued reports whether a commit waits.
func IsQueued(r state.Reader, hash string) bool {
	return slices.ContainsFunc(Queue(r), func(q object.QueuedCommit) bool { return q.Commit == hash })
}
