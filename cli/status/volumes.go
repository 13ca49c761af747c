package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/plan"
)

// VolumeSummary counts volumes and lists the volumes that need attention.
type VolumeSummary struct {
	Bound    int              `json:"bound"`              // volumes bound to a claim
	Nodes    map[string]int   `json:"nodes,omitempty"`    // bound single-node volumes, counted by node
	Released []ReleasedVolume `json:"released,omitempty"` // volumes whose claim is gone, earliest expiry first
	// PendingDeletion lists volumes that a commit message asked to delete, but that Pods still use.
	PendingDeletion []DeletingVolume       `json:"unwanted,omitempty"`
	Oversized       []plan.OversizedClaim  `json:"oversized,omitempty"` // claims whose volume is larger than its disk
	Missing         []health.MissingVolume `json:"missing,omitempty"`   // claims whose data is gone

	scope trailer.Scope // of the printed trailers
}

// missingVolumeReason names a claim whose data is missing, or returns "".
func missingVolumeReason(s *VolumeSummary) string {
	if s == nil {
		return ""
	}
	for _, v := range s.Missing {
		if v.HasFailed {
			return "the volume of claim " + v.Claim + " is missing"
		}
	}
	return ""
}

// DeletingVolume is a volume whose data will be deleted once its last Pod has stopped.
type DeletingVolume struct {
	Claim string   `json:"claim"` // namespace/name
	Size  string   `json:"size"`
	Node  string   `json:"node,omitempty"` // "" if any node can mount it
	Pods  []string `json:"pods"`           // the Pods that use the volume, in the claim's namespace
}

// ReleasedVolume is a volume whose data is still there, although its claim is gone.
type ReleasedVolume struct {
	Claim     string `json:"claim"` // namespace/name
	Size      string `json:"size"`
	Node      string `json:"node,omitempty"`      // "" if any node can mount it
	KeptUntil string `json:"keptUntil,omitempty"` // RFC 3339 time; "" if the data is kept indefinitely
}

// volumeSummary summarises the volumes. It returns nil if there are none.
func (in *statusInput) volumeSummary() *VolumeSummary {
	s := &VolumeSummary{Nodes: map[string]int{}, Missing: health.MissingVolumes(in.volumes, in.pods)}
	if len(in.volumes) == 0 && len(s.Missing) == 0 {
		return nil
	}
	s.scope = trailer.For(&in.cluster)
	for _, v := range in.volumes {
		node := provision.VolumeNode(v)
		s.recordIssues(v, in)
		switch v.Status.Phase {
		case corev1.VolumeBound:
			s.Bound++
			if node != "" {
				s.Nodes[node]++
			}
		case corev1.VolumeReleased:
			// The containers of a missing project may still use its volumes.
			if volumes.IsMissing(v) || in.isMissingProject(v.Spec.ClaimRef.Namespace) {
				continue
			}
			s.Released = append(s.Released, ReleasedVolume{
				Claim:     v.Spec.ClaimRef.Namespace + "/" + v.Spec.ClaimRef.Name,
				Size:      v.Spec.Capacity.Storage().String(),
				Node:      node,
				KeptUntil: v.Annotations[provision.KeptUntilAnnotation],
			})
		}
	}
	slices.SortFunc(s.Released, func(a, b ReleasedVolume) int {
		const never = "~" // sorts after every date
		return cmp.Or(
			cmp.Compare(cmp.Or(a.KeptUntil, never), cmp.Or(b.KeptUntil, never)),
			cmp.Compare(a.Claim, b.Claim),
		)
	})
	return s
}

// volumeCells returns nothing if there are no volumes.
func volumeCells(s *VolumeSummary) []output.Cell {
	if s == nil {
		return nil
	}
	text := fmt.Sprintf("%d bound", s.Bound)
	if where := s.countsByNode(); where != "" {
		text += " (" + where + ")"
	}
	if len(s.Released) > 0 {
		text += fmt.Sprintf(" · %d released (data retained)", len(s.Released))
	}
	if len(s.Missing) > 0 {
		text += fmt.Sprintf(" · %d missing", len(s.Missing))
	}
	cells := output.PlainCells(text)
	for _, v := range s.Missing {
		cells = append(cells, output.Red.Cell(output.OneLine(v.Describe(s.scope))))
	}
	released := func(v ReleasedVolume) output.Cell { return output.Plain(v.String()) }
	cells = append(cells, cellsOf(s.Released, shownVolumes, "mainstay get pv", released)...)
	for _, v := range s.PendingDeletion[:min(len(s.PendingDeletion), shownVolumes)] {
		cells = append(cells, output.Yellow.Cell(v.String()))
	}
	for _, claim := range s.Oversized[:min(len(s.Oversized), shownVolumes)] {
		cells = append(cells, output.Yellow.Cell(output.OneLine(claim.String())))
	}
	return cells
}

// recordIssues records a volume in PendingDeletion or Oversized if it belongs there.
func (s *VolumeSummary) recordIssues(v *corev1.PersistentVolume, in *statusInput) {
	ref := v.Spec.ClaimRef
	if ref == nil {
		return
	}
	claim, size := ref.Namespace+"/"+ref.Name, v.Spec.Capacity.Storage().String()
	users := lookup.PodsUsingClaim(ref.Namespace, ref.Name, in.pods)
	if v.Annotations[provision.PendingDeletionAnnotation] != "" && len(users) > 0 {
		s.PendingDeletion = append(s.PendingDeletion, DeletingVolume{claim, size, provision.VolumeNode(v), users})
	}
	for _, node := range in.nodes {
		if disk, isOversized := health.IsOversized(in.claims[claim], v, node); isOversized {
			s.Oversized = append(s.Oversized, plan.OversizedClaim{
				Claim: claim,
				Size:  size,
				Node:  node.Name,
				Disk:  disk.String(),
			})
		}
	}
}

func (v DeletingVolume) String() string {
	text := v.Claim + " " + v.Size
	if v.Node != "" {
		text += " on " + v.Node
	}
	return text + " will be deleted once Pod " + strings.Join(v.Pods, ", ") + " has stopped"
}

// countsByNode says how many volumes each node holds, for up to shownVolumes nodes.
func (s *VolumeSummary) countsByNode() string {
	nodes := slices.SortedFunc(maps.Keys(s.Nodes), func(a, b string) int {
		return cmp.Or(cmp.Compare(s.Nodes[b], s.Nodes[a]), cmp.Compare(a, b))
	})
	var parts []string
	for _, node := range nodes[:min(len(nodes), shownVolumes)] {
		parts = append(parts, fmt.Sprintf("%d on %s", s.Nodes[node], node))
	}
	if len(nodes) > shownVolumes {
		parts = append(parts, "…")
	}
	return strings.Join(parts, ", ")
}

func (v ReleasedVolume) String() string {
	text := v.Claim + " " + v.Size
	if v.Node != "" {
		text += " on " + v.Node
	}
	if date, _, ok := strings.Cut(v.KeptUntil, "T"); ok {
		text += " until " + date
	}
	return text
}
