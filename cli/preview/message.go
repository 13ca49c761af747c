package preview

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/timeline"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
)

// planTarget is the cluster that a plan is for.
type planTarget struct {
	cluster   object.Cluster
	revisions []*object.Revision
	submodule string // the planned repository; "" for the cluster's
}

// status returns what the cluster knows about the planned repository.
func (t *planTarget) status() *object.ClusterStatus { return t.cluster.Status.Of(t.submodule) }

// revisionOf returns the Revision of a commit of the planned repository, or nil.
func (t *planTarget) revisionOf(commit string) *object.Revision {
	isIt := func(r *object.Revision) bool { return r.Spec.Commit == commit && r.Spec.Submodule == t.submodule }
	return t.revision(isIt)
}

// running returns the Revision of the planned repository's running commit, or nil.
func (t *planTarget) running() *object.Revision {
	return timeline.Running(t.submodule, t.revisions, t.cluster.Status.Revision)
}

// revision returns the first Revision that matches, or nil.
func (t *planTarget) revision(matches func(*object.Revision) bool) *object.Revision {
	if i := slices.IndexFunc(t.revisions, matches); i >= 0 {
		return t.revisions[i]
	}
	return nil
}

// active returns the active Revision, or nil.
func (t *planTarget) active() *object.Revision {
	return t.revision(func(r *object.Revision) bool { return r.Name == t.cluster.Status.Revision })
}

// withHead sets repo to the repository that contains dir, and head to its HEAD commit. Each stays nil if it does not
// exist.
func (in planInput) withHead(dir string) planInput {
	if c, err := worktree.OpenClone(dir); err == nil {
		in.repo = c.Repository
		in.head, _ = worktree.HeadCommit(in.repo) // on error, the commit message is ignored
	}
	return in
}

// withConfirmation adds to the message of in.head the trailers that confirmed its pull request, as the cluster does.
func (in planInput) withConfirmation(target *planTarget) planInput {
	if in.head == nil {
		return in
	}
	previous, running := target.revisionOf(target.status().Head), cmp.Or(target.running(), &object.Revision{})
	head := trailer.NewHead{Hash: in.head.Hash.String(), Tree: in.head.TreeHash.String(), Message: in.head.Message}
	if confirmation, ok := trailer.ConfirmationOf(head, previous, running.Name); ok {
		confirmed := *in.head
		confirmed.Message = confirmation.AddTo(confirmed.Message)
		in.head = &confirmed
	}
	return in
}

// unrelatedRevision returns the name of the active revision if it has no common ancestor with in.head, or else "".
func (in planInput) unrelatedRevision(target *planTarget) string {
	if active := target.running(); active != nil && in.head != nil &&
		worktree.AreUnrelated(in.repo, in.head, active.Spec.Commit) {
		return object.RevisionName("", active.Spec.Commit)
	}
	return ""
}

// message returns the commit message of in.head, or "".
func (in planInput) message() string {
	if in.head == nil {
		return ""
	}
	return in.head.Message
}

// newMessage returns the commit message of in.head, or "" if it may have taken effect before.
func (in planInput) newMessage(target *planTarget) string {
	if in.head == nil {
		return ""
	}
	headRevision := target.revisionOf(in.head.Hash.String())
	if !plan.MayDeleteData(in.head.Committer.When, headRevision, target.running()) {
		return ""
	}
	return in.head.Message
}

// withPushedTrailers prepares the plan of uncommitted changes on top of a commit that the cluster has held or rejected.
// The next commit inherits neither its trailers nor a hold for them.
func (in planInput) withPushedTrailers(ctx context.Context, target *planTarget, objects []load.Object) planInput {
	lines := slices.Clone(in.reading.Ambiguous)
	for _, m := range plan.Mentions(in.newMessage(target)) {
		if plan.AffectsData(m) {
			lines = append(lines, m.String())
		}
	}
	isHead := func(r *object.Revision) bool { return r.Spec.Commit == in.head.Hash.String() }
	if len(lines) == 0 || target.revision(isHead) == nil || in.isCommitted(ctx, target, objects) {
		return in
	}
	in.reading.Ambiguous = nil
	for _, line := range lines {
		const format = "%q in the message of HEAD has not been applied: your next commit drops it, unless it repeats it"
		note := object.Problem{Code: object.CodeRecommendation, Message: fmt.Sprintf(format, line)}
		in.reading.Notes = append(in.reading.Notes, note)
	}
	return in
}

// applyTrailers updates a report with the confirmations and deletion requests in the commit message of in.head. objects
// are the objects that the planned tree declares.
func (in planInput) applyTrailers(
	ctx context.Context, report *effect.Report, target *planTarget, objects []load.Object,
) {
	report.Notes = slices.Concat(report.Notes, in.reading.Notes, plan.MessageNotes(in.newMessage(target)))
	if in.head == nil || len(report.Problems) > 0 {
		return
	}
	if report.Held != nil && report.Held.ConfirmedBy(in.head.Message) && in.isCommitted(ctx, target, objects) {
		report.Held = nil
	}
	report.Stopped = plan.StoppedWorkloads(&target.cluster, in.head.Message)
	// Uncommitted changes do not cancel a deletion, because those changes would not be pushed.
	deletes := plan.DeletedVolumes(in.newMessage(target))
	markDeleted(report.Volumes, deletes)
	requested := report.RequestedDeletions()
	for _, claim := range deletes {
		if requested == nil || !slices.Contains(requested.Claims, claim) {
			const format = "%s: %s in the commit message deletes no volume: " +
				"it is still declared, or has no data that Mainstay provisioned"
			report.Notes = append(report.Notes, object.Problem{
				Code:    object.CodeRecommendation,
				Message: fmt.Sprintf(format, plan.DeleteVolume, claim),
			})
		}
	}
}

// markDeleted marks the volumes whose data is deleted immediately, because the commit message names their claims.
func markDeleted(volumes []plan.VolumeChange, claims []string) {
	for i := range volumes {
		v := &volumes[i]
		v.Deleted = v.Deleted || v.Provisioned && slices.Contains(claims, v.Namespace+"/"+v.Claim)
	}
}

// isCommitted reports whether in.head declares exactly these objects. Uncommitted changes will go into a new commit
// with its own message, so the message of in.head does not apply to them.
func (in planInput) isCommitted(ctx context.Context, target *planTarget, objects []load.Object) bool {
	if in.isCommit {
		return true
	}
	_, dir := in.tree.Whole()
	committed := in.objectsOf(ctx, target, in.head.Hash.String(), dir)
	if committed == nil {
		return false
	}
	differing, _ := commits.DiffObjects(committed, objects)
	return len(differing) == 0
}

// structuredReport returns the report as JSON and YAML show it: see plan.Hold.Requested.
func structuredReport(report effect.Report) *effect.Report {
	if requested := report.RequestedDeletions(); requested != nil {
		var hold plan.Hold
		if report.Held != nil {
			hold = *report.Held
		}
		hold.Requested = requested
		report.Held = &hold
	}
	return &report
}

// printRequestedDeletions warns about deletions that a revert cannot undo.
func printRequestedDeletions(w io.Writer, r *effect.Report) {
	requested := r.RequestedDeletions()
	if requested == nil {
		return
	}
	requested.Claims = r.DeletedData()
	text := "! The commit " + output.OneLine(requested.Describe(r.Words().Claim)) + "."
	if requested.ClaimCount > 0 {
		text += " Reverting the commit does not restore the data."
	}
	fmt.Fprintf(w, "\n%s\n", output.Red.Paint(w, text))
}
