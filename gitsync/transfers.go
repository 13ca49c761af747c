package gitsync

import (
	"slices"
	"time"

	gitobject "github.com/go-git/go-git/v5/plumbing/object"

	"github.com/mainstay-cluster/mainstay/cluster/rescue"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/gitsync/intent"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// requestTransfers adds the restores and renames of a commit message to the commit's plan. It returns the problems of
// invalid lines, and adds a note for each line that has no effect. Call it before the commit's new Revision is stored.
func (a *applier) requestTransfers(r state.Reader, c *loadedCommit, p *plan.Plan) []object.Problem {
	lines := slices.DeleteFunc(plan.TransferTrailers(c.message), func(line string) bool {
		return plan.WasApplied(r, line, c.hash.String())
	})
	if !isNewCommit(r, *c) {
		for _, line := range lines {
			c.notes = slices.Insert(c.notes, 0, plan.OldTrailer(line))
		}
		return p.RequestTransfers(r, c.desired, nil, nil)
	}
	skipped := skippedTransfers(r, c, a.scopeOf(c.branch))
	c.notes = append(skipped, c.notes...) // A Revision keeps only the first notes.
	if problems := plan.FutureRestores(lines, firstSeen(r, c)); len(problems) > 0 {
		return problems
	}
	return p.RequestTransfers(r, c.desired, lines, c.deletes)
}

// firstSeen returns when the cluster first read a commit. A rejected commit is read again after a restart, and must not
// pass just because the time of its restore has come.
func firstSeen(r state.Reader, c *loadedCommit) time.Time {
	if revision, ok := tables.RevisionOf(r, c.submodule, c.hash.String()); ok {
		return revision.CreationTimestamp.Time
	}
	return time.Now()
}

// skippedTransfers returns a note for each of the volumeTrailers in the commits that a head has brought along: earlier
// commits of its push, the heads of merged branches, and commits that were rejected or held.
func skippedTransfers(r state.Reader, c *loadedCommit, own trailer.Scope) (notes []object.Problem) {
	active, ok := tables.RunningRevision(r, c.submodule)
	if !ok {
		return nil
	}
	known := volumeTrailers(c.message, c.submodule, own)
	corrects := len(plan.TransferTrailers(c.message)) > 0
	queue := slices.Clone(c.parents)
	for i := 0; i < min(len(queue), maxSkipped); i++ {
		revision, seen := tables.RevisionOf(r, c.submodule, queue[i].String())
		earlier, err := gitobject.GetCommit(c.objects, queue[i])
		if err != nil || seen && !revision.IsRejectedOrHeld() {
			continue // A shallow history ends here, or the commit has been active.
		}
		isMerged := i > 0 && i < len(c.parents)
		if !isMerged && earlier.Committer.When.Before(active.Spec.CommitTime.Time) {
			continue
		}
		queue = append(queue, earlier.ParentHashes[:min(1, len(earlier.ParentHashes))]...)
		if corrects && seen && revision.Status.Phase == object.RevisionRejected {
			continue
		}
		mayBeForeign := seen && intent.IsHeldForScope(revision)
		for _, line := range volumeTrailers(earlier.Message, c.submodule, own) {
			if slices.Contains(known, line) || plan.WasApplied(r, line, earlier.Hash.String()) {
				continue
			}
			known = append(known, line)
			if mayBeForeign {
				notes = append(notes, plan.UnconfirmedTrailer(line, shortHash(earlier.Hash)))
			} else {
				line = trailer.ForRepository(tables.Cluster(r), c.submodule).Qualify(line)
				notes = append(notes, plan.SkippedTrailer(line, shortHash(earlier.Hash)))
			}
		}
	}
	return notes
}

// volumeTrailers returns the trailers of a commit message that act on a cluster's volumes, without their scope.
func volumeTrailers(message, submodule string, own trailer.Scope) (lines []string) {
	for _, m := range plan.Mentions(message) {
		line, scope := trailer.CutScope(m.String())
		if plan.AffectsData(m) && scope.Matches(own) && intent.CountsIn(submodule, m) {
			lines = append(lines, line)
		}
	}
	return lines
}

// cancelTransfersAfter cancels the unfinished renames of a repository's commits after a revision, which have been
// rolled back. It cancels their restores only if those cannot go on.
func cancelTransfersAfter(
	tx *state.Txn, submodule string, fallback *object.Revision, culprits []object.Subject, now time.Time,
) {
	volumes.CancelRequested(tx, now, func(task *object.VolumeTask) bool {
		revision, ok := tables.RevisionOf(tx, submodule, task.Spec.Commit)
		if !ok || revision.Name == fallback.Name || rescue.OutlastsRollback(tx, task, culprits) {
			return false
		}
		return fallback.IsRejectedOrHeld() || revision.Spec.Sequence > fallback.Spec.Sequence
	})
}
