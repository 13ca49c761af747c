package plan

import (
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// MayDeleteData reports whether the DeleteVolume trailers of a commit take effect. revision is the commit's Revision,
// and active is the active Revision; each is nil if there is none.
//
// The trailers take effect only once. The same claims may hold new data later, after the cluster is rebuilt from Git or
// the branch is reset to an old commit. Old Revisions are pruned, so a commit older than the active commit never
// deletes data.
func MayDeleteData(committed time.Time, revision, active *object.Revision) bool {
	if active == nil || committed.Before(active.Spec.CommitTime.Time) {
		return false
	}
	// The active revision may have been rejected under another --path.
	return revision == nil || revision.IsRejectedOrHeld() && revision.Name != active.Name
}

// StoppedWorkloads returns how many undeclared workloads a commit message allows a recovering cluster to stop.
func StoppedWorkloads(cluster *object.Cluster, message string) int {
	if asked := object.UndeclaredWorkloads(cluster); asked <= AllowedDeletions(message) {
		return asked
	}
	return 0
}

// RequestedDeletions returns the deletions that the commit message requests, or nil if there are none. r.Objects does
// not list these deletions.
func (r *Report) RequestedDeletions() *object.RequestedDeletions {
	o := &object.RequestedDeletions{Workloads: r.Stopped}
	for i := range r.Volumes {
		v := &r.Volumes[i]
		if claim := v.Namespace + "/" + v.Claim; v.Deleted && !slices.Contains(o.Claims, claim) {
			o.Claims = append(o.Claims, claim)
		}
	}
	o.ClaimCount = len(o.Claims)
	if o.ClaimCount+o.Workloads == 0 {
		return nil
	}
	return o
}
