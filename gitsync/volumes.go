package gitsync

import (
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// allowedDeletes splits the claims that a commit message names. The commit may delete the data of the claims in
// allowed, but not of the claims in kept. Call it before the commit's new Revision is stored.
func allowedDeletes(r state.Reader, c loadedCommit) (allowed, kept []string) {
	if isNewCommit(r, c) {
		return c.deletes, nil
	}
	return nil, c.deletes
}

// isNewCommit reports whether it is certain that a commit's message has not taken effect before.
func isNewCommit(r state.Reader, c loadedCommit) bool {
	var active *object.Revision
	if tables.StatusOf(r, "").Revision != "" {
		active, _ = tables.RunningRevision(r, c.submodule)
	}
	ownRevision, _ := state.Get[*object.Revision](r, c.key())
	return plan.MayDeleteData(c.committedAt, ownRevision, active)
}

// deleteVolumes requests deletion of the data of the claims that a commit message names. kept are the claims whose data
// is kept anyway, such as claims that are still declared. Call it after the plan is applied in tx, and before the
// Revision is stored.
func deleteVolumes(tx *state.Txn, c loadedCommit, now time.Time) (deleted, kept []string) {
	allowed, kept := allowedDeletes(tx, c)
	for _, claim := range allowed {
		namespace, name, _ := strings.Cut(claim, "/")
		if volumes.DeleteData(tx, state.Key{Namespace: namespace, Name: name}, c.hash.String(), now) {
			deleted = append(deleted, claim)
		} else {
			kept = append(kept, claim)
		}
	}
	return deleted, kept
}

// keptClaimNotes returns a note for each claim whose data is kept, although a commit message names it.
func keptClaimNotes(kept []string) (notes []object.Problem) {
	for _, claim := range kept {
		notes = append(notes, object.Problem{
			Code: object.CodeNoEffect,
			Message: plan.DeleteVolume + ": " + claim + " in the commit message deletes no volume: " +
				"the claim is still declared or has no data, or the commit is not new to this cluster",
		})
	}
	return notes
}
