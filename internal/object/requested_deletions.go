package object

import (
	"fmt"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

// DeletionsRecord of a Revision holds its RequestedDeletions.
var DeletionsRecord = &record.Annotation[*RequestedDeletions]{Key: "mainstay.dev/orders"}

// RequestedDeletions are the deletions that a commit message requests. They are not included in the Revision's object
// counts.
// +k8s:deepcopy-gen=false
type RequestedDeletions struct {
	ClaimCount int      `json:"dataDeleted,omitempty"` // how many claims lose their data
	Claims     []string `json:"claims,omitempty"`      // the first claims, as namespace/name; hidden from most readers
	// Workloads is how many running workloads are stopped after the store is rebuilt, because Git does not declare
	// them.
	Workloads int `json:"workloadsStopped,omitempty"`
}

// maxListedClaims keeps a Revision below the size limit of an object.
const maxListedClaims = 100

// SetRequestedDeletions records the deletions that the commit message requests.
func (r *Revision) SetRequestedDeletions(d RequestedDeletions) {
	DeletionsRecord.Delete(r)
	if d.ClaimCount+d.Workloads == 0 {
		return
	}
	d.Claims = d.Claims[:min(len(d.Claims), maxListedClaims)]
	DeletionsRecord.Set(r, &d)
}

// RequestedDeletions returns what SetRequestedDeletions has recorded. It returns nil if no deletions were recorded, or
// if the revision was rolled back.
func (r *Revision) RequestedDeletions() *RequestedDeletions {
	if r.Status.RolledBack {
		return nil
	}
	return DeletionsRecord.OrZero(r)
}

// String describes the deletions as what the commit does, such as "DELETES THE DATA of claim shop/db".
func (d *RequestedDeletions) String() string { return d.Describe("claim") }

// Describe is like String, with another noun for a claim.
func (d *RequestedDeletions) Describe(noun string) string {
	var parts []string
	switch {
	case d.ClaimCount == 1 && len(d.Claims) == 1:
		parts = append(parts, "DELETES THE DATA of "+noun+" "+d.Claims[0])
	case d.ClaimCount == 1:
		parts = append(parts, "DELETES THE DATA of 1 "+noun)
	case len(d.Claims) > 0:
		parts = append(parts,
			fmt.Sprintf("DELETES THE DATA of %d %ss (%s)", d.ClaimCount, noun, display.FirstFew(d.Claims)))
	case d.ClaimCount > 0:
		parts = append(parts, fmt.Sprintf("DELETES THE DATA of %d %ss", d.ClaimCount, noun))
	}
	if d.Workloads > 0 {
		parts = append(parts, fmt.Sprintf("STOPS running workloads that are not in Git (%d)", d.Workloads))
	}
	return strings.Join(parts, " and ")
}
