package plan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/trailer"
)

// DeleteVolume is the key of the commit message trailer that deletes a claim's data immediately: "Delete-Volume:
// NAMESPACE/CLAIM".
const DeleteVolume = trailer.DeleteVolume

// DeletedVolumes returns the claims, as namespace/name, whose data a commit message asks to delete.
func DeletedVolumes(message string) (claims []string) {
	for _, value := range trailer.Values(DeleteVolume, message) {
		if claim := parseClaim(value); claim.Name != "" && !slices.Contains(claims, claim.String()) {
			claims = append(claims, claim.String())
		}
	}
	return claims
}

// VolumeChange is a volume that loses its claim.
type VolumeChange struct {
	Namespace   string `json:"namespace"`
	Claim       string `json:"claim"`
	Volume      string `json:"volume"`
	Size        string `json:"size"`
	Node        string `json:"node,omitempty"`      // the node that holds the data; "" if the volume is shared
	KeptUntil   string `json:"keptUntil,omitempty"` // RFC 3339 time; "" if the data is kept indefinitely
	Deleted     bool   `json:"deleted,omitempty"`   // the data is deleted immediately
	Provisioned bool   `json:"made,omitempty"`      // Mainstay provisioned the volume and can delete its data
	UsedBy      string `json:"usedBy,omitempty"`    // a Pod that still uses the volume and delays its deletion
	// ComposeName is set for the volume of a Compose project: see composeview.VolumeName.
	ComposeName string `json:"composeName,omitempty"`
	Unlimited   bool   `json:"unlimited,omitempty"` // Size is not enforced
}

// Name returns the claim as people and commit messages name it.
func (v *VolumeChange) Name() string { return cmp.Or(v.ComposeName, v.Namespace+"/"+v.Claim) }

// SizeText returns the size, if it means anything.
func (v *VolumeChange) SizeText() string {
	if v.Unlimited {
		return "no size limit"
	}
	return v.Size
}

// Warning says what happens to the data.
func (v *VolumeChange) Warning() string {
	released, deleted := "The volume of claim", "The data of claim"
	if v.ComposeName != "" {
		released, deleted = "Volume", "The data of volume"
	}
	if v.Deleted {
		return fmt.Sprintf("%s %s (%s) is deleted", deleted, v.Name(), v.SizeText())
	}
	return fmt.Sprintf("%s %s (%s) is released; its data is retained", released, v.Name(), v.SizeText())
}

// PendingDeletion is data that an earlier commit has asked to delete, and that still exists.
type PendingDeletion struct {
	Claim  string `json:"claim"`  // as commit messages name it
	Cancel string `json:"cancel"` // the trailer that keeps the data
}

// OversizedClaim is a claim whose volume is larger than the disk that holds it.
type OversizedClaim struct {
	Claim string `json:"claim"` // namespace/name
	Size  string `json:"size"`
	Node  string `json:"node"`
	Disk  string `json:"disk"` // the size of the node's disk
}

// String describes the problem in one line.
func (o OversizedClaim) String() string {
	return fmt.Sprintf("%s requests %s, but the disk of node %s is only %s", o.Claim, o.Size, o.Node, o.Disk)
}
