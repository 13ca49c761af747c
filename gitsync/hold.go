package gitsync

import (
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// holdLevel is the storage format level that introduced the phase Held.
const holdLevel = 3

// holdOf returns why a commit must wait until a user confirms it. It returns nil if no confirmation is needed, or if
// the commit message already provides it.
//
// A cluster that was restored from a snapshot syncs to the branch's head, however old the snapshot is. The exception is
// a head that was already held when the snapshot was saved: it stays held.
func holdOf(tx *state.Txn, c loadedCommit, p *plan.Plan) *plan.Hold {
	cluster := tables.Cluster(tx)
	existing, ok := state.Get[*object.Revision](tx, c.key())
	wasHeld := ok && existing.Status.Phase == object.RevisionHeld
	if cluster == nil || cluster.Status.Revision == "" && !wasHeld {
		return nil
	}
	unrelated := ""
	if c.unrelated != "" {
		unrelated = RevisionName(c.unrelated)
	}
	hold := plan.HoldOf(p, tx, unrelated)
	if hold == nil || hold.ConfirmedBy(c.message) {
		return nil
	}
	return hold
}

// uncheckedPasswordNotes returns a note on the generated values of a rebuild's first commit. holdOf lets it pass, even
// if the lost store held it.
func uncheckedPasswordNotes(cluster *object.Cluster, c loadedCommit) []object.Problem {
	if cluster == nil || cluster.Status.Revision != "" || !object.IsRecovering(cluster) {
		return nil
	}
	var notes manifest.NoteGroups
	for _, d := range c.desired {
		if len(d.Generated) == 0 {
			continue
		}
		const text = "a rebuild cannot check that this generated value is the one in use: " +
			"if this commit was held for " + plan.ChangePassword + ", revert it"
		notes.Add(text, func() object.Problem {
			return object.Problem{Path: d.Path, Line: d.Line, Code: object.CodeSkipped, Message: text}
		})
	}
	return notes.Notes()
}

// addConfirmation adds to the message of a verified commit the trailers that confirmed its pull request.
func (l *commitLoader) addConfirmation(c *loadedCommit) {
	view := l.store.View()
	running, isRunning := tables.RunningRevision(view, l.submodule)
	if !isRunning {
		return
	}
	previous, _ := tables.RevisionOf(view, l.submodule, l.status(view).Head)
	head := trailer.NewHead{Hash: c.hash.String(), Tree: c.tree.String(), Message: c.message}
	confirmation, ok := trailer.ConfirmationOf(head, previous, running.Name)
	if !ok || l.Signers != "" && !confirmation.Signed {
		return
	}
	c.message = confirmation.AddTo(c.message)
	l.log.Info("commit is confirmed by its pull request",
		"commit", shortHash(c.hash), "pull", confirmation.Pull, "confirm", confirmation.Trailers)
}

// recordHeld records what a commit would delete and how to confirm it, and changes nothing else.
func (a *applier) recordHeld(tx *state.Txn, c loadedCommit, p *plan.Plan, hold *plan.Hold, now time.Time) {
	deletions := p.Deletions()
	message := hold.Reason()
	if len(p.TransferTrailers()) > 0 {
		message += "; the confirming commit must repeat the lines that restore or rename volumes"
	}
	a.recordNotApplied(tx, c, tables.LastGoodRevision(tx), object.RevisionStatus{
		Phase:         object.RevisionHeld,
		Message:       message,
		Confirm:       hold.Confirm,
		FetchedAt:     timestamp(c.fetchedAt),
		EndedAt:       timestamp(now),
		Created:       int32(p.Counts.Created),
		Changed:       int32(p.Counts.Changed + p.Counts.Replaced),
		Deleted:       int32(p.Counts.Deleted),
		Untouched:     int32(p.Counts.Untouched),
		Parts:         partsToStore(tx, p),
		Problems:      problemsToStore(tx, deletions),
		ProblemsTotal: int32(len(deletions)),
	})
}

// recommendHolding recommends spec.holdDeletions to a cluster that predates the setting. It adds a note to one
// revision, and records that in the status of cluster so that the note is not repeated.
func recommendHolding(cluster *object.Cluster, c *loadedCommit) {
	if cluster.Status.Level < holdLevel {
		return // the cluster is new, or has servers that do not know the setting yet
	}
	if cluster.Spec.HoldDeletions != nil || cluster.Status.HoldDeletions != nil {
		return
	}
	cluster.Status.HoldDeletions = new(false)
	c.notes = append(slices.Clip(c.notes), object.Problem{
		Path: clusterFile,
		Code: object.CodeRecommendation,
		Message: "this cluster does not hold commits that delete many objects: " +
			"set spec.holdDeletions: true, the default for new clusters",
	})
}
