package review

import (
	"fmt"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"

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

// applyTrailers applies the message of the pull request's newest commit. It sorts the lines that affect the result into
// Confirmations and Trailers. clusterKey is the fingerprint of the cluster's key, or "".
func (r *Review) applyTrailers(message, clusterKey string) {
	if held := r.Report.Held; held != nil && !r.Behind && held.ConfirmedBy(message) {
		r.Confirmations = held.Trailers()
		r.Report.Held = nil
	}
	if clusterkey.Confirms(message, clusterKey) {
		r.Confirmations = append(r.Confirmations, clusterkey.Trailer+": "+clusterKey)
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
