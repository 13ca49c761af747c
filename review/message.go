package review

import (
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/mainstay-cluster/mainstay/plan"
)

// messageOf returns a commit's message, "" if it cannot be read.
func messageOf(objects storer.EncodedObjectStorer, hash plumbing.Hash) string {
	commit, err := object.GetCommit(objects, hash)
	if err != nil {
		return ""
	}
	return commit.Message
}

// obey treats the message of the pull request's newest commit as the merge commit's message. It records in Lines the
// lines that affect the result, because most forges write a different message for the merge.
func (r *Review) obey(message string) {
	if held := r.Report.Held; held != nil && held.ConfirmedBy(message) {
		r.Lines = append(r.Lines, held.Confirm)
		r.Report.Held = nil
	}
	for _, claim := range plan.DeletedVolumes(message) {
		for i := range r.Report.Volumes {
			if v := &r.Report.Volumes[i]; v.Deleted && claim == v.Namespace+"/"+v.Claim {
				r.Lines = append(r.Lines, plan.DeleteVolume+": "+claim)
			}
		}
	}
}
