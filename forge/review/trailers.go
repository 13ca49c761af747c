package review

import (
	"fmt"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"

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

// applyTrailers treats the message of the pull request's newest commit as the merge commit's message. It records in
// Trailers the lines that affect the result, because most forges write a different message for the merge.
func (r *Review) applyTrailers(message string) {
	if held := r.Report.Held; held != nil && held.ConfirmedBy(message) {
		r.Trailers = append(r.Trailers, held.Trailers()...)
		r.Report.Held = nil
	}
	if n := r.Report.Stopped; n > 0 && len(r.Trailers) == 0 {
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
