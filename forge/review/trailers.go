package review

import (
	"context"
	"fmt"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/gitsync/intent"
	"github.com/mainstay-cluster/mainstay/gitsync/merge"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/plan"
)

// commitMessage returns a commit's message, or "" if it cannot be read.
func commitMessage(objects storer.EncodedObjectStorer, hash plumbing.Hash) string {
	commit, err := object.GetCommit(objects, hash)
	if err != nil {
		return ""
	}
	return commit.Message
}

// readIntent returns what a merge asks of this cluster if it has the message of its pull request's newest commit.
func (r *reviewer) readIntent(ctx context.Context, merged merge.Result, head plumbing.Hash) intent.Reading {
	return intent.Read(intent.Commit{
		Hash:    head,
		Tree:    plumbing.NewHash(readSnapshot(merged.Objects, merged.Commit).treeHash()),
		Message: commitMessage(merged.Objects, head),
		Objects: merged.Objects,
		History: intent.LocalHistory(ctx, merged.Objects),
	}, gitsync.TargetOf(r.store.View(), r.Git.Submodule()))
}

// applyTrailers applies the message of the pull request's newest commit. It sorts the lines that affect the result into
// Confirmations and Trailers. clusterKey is the fingerprint of the cluster's key, or "".
func (r *Review) applyTrailers(message, clusterKey string) {
	if held := r.Report.Held; held != nil && !r.Behind && held.ConfirmedBy(message) {
		r.Confirmations = held.Trailers()
		r.Report.Held = nil
	}
	if clusterkey.Confirms(message, clusterKey) {
		r.Confirmations = append(r.Confirmations, r.Report.Scope.Line(clusterkey.Trailer, clusterKey))
	}
	if n := r.Report.Stopped; n > 0 {
		r.Trailers = append(r.Trailers, fmt.Sprintf("%s: %d", plan.DeleteObjects, n))
	}
	if len(r.Report.Problems) == 0 {
		r.Trailers = append(r.Trailers, plan.TransferTrailers(message)...)
	}
	for _, claim := range plan.DeletedVolumes(message) {
		for i := range r.Report.Volumes {
			if v := &r.Report.Volumes[i]; v.Deleted && claim == v.Namespace+"/"+v.Claim {
				r.Trailers = append(r.Trailers, plan.DeleteVolume+": "+v.Name())
			}
		}
	}
	for _, claim := range r.Report.KeptClaims { // a squash would drop the line, or the message of a revert
		r.Trailers = append(r.Trailers, trailer.KeepVolume+": "+claim)
	}
	for i, line := range r.Trailers {
		r.Trailers[i] = r.Report.Scope.Qualify(line)
	}
}

// writeTrailers says which lines of the last commit survive the merge, and which do not.
func (r *Review) writeTrailers(b *commentBuilder) {
	b.list("Confirmed, also after a merge, a squash or a rebase", bullets(r.Confirmations, messageSpan))
	items := bullets(r.Trailers, messageSpan)
	if len(items) > 0 && r.Report.RequestedDeletions() != nil {
		items = append(items, "- if this check is required, remove the lines that delete from the last commit")
	}
	b.list("Add these lines to the merge commit message; they take effect only there", items)
}
