package effect

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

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
