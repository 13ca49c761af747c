package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/plan"
)

// shownVolumes is how many released volumes `status` names.
const shownVolumes = 3

// VolumeSummary counts volumes and lists those that need attention.
type VolumeSummary struct {
	Bound    int              `json:"bound"`              // volumes bound to a claim
	Nodes    map[string]int   `json:"nodes,omitempty"`    // bound single-node volumes, counted by node
	Released []ReleasedVolume `json:"released,omitempty"` // volumes whose claim is gone, earliest expiry first
	// Unwanted lists volumes that a commit message asked to delete, but that Pods still use.
	Unwanted  []UnwantedVolume `json:"unwanted,omitempty"`
	Oversized []plan.Oversized `json:"oversized,omitempty"` // claims whose volume is larger than its disk
}

// UnwantedVolume is a volume whose data will be deleted once its last Pod has stopped.
type UnwantedVolume struct {
	Claim string   `json:"claim"` // namespace/name
	Size  string   `json:"size"`
	Node  string   `json:"node,omitempty"` // "" if any node can mount it
	Pods  []string `json:"pods"`           // the Pods that use it, in the claim's namespace
}

// ReleasedVolume is a volume whose data is still there, although its claim is gone.
type ReleasedVolume struct {
	Claim     string `json:"claim"` // namespace/name
	Size      string `json:"size"`
	Node      string `json:"node,omitempty"`      // "" if any node can mount it
	KeptUntil string `json:"keptUntil,omitempty"` // in RFC 3339; "" if it is kept indefinitely
}

// volumeSummary summarises the volumes. It returns nil if there are none.
func volumeSummary(volumes []*corev1.PersistentVolume, nodes []*corev1.Node, pods []*corev1.Pod) *VolumeSummary {
	if len(volumes) == 0 {
		return nil
	}
	s := &VolumeSummary{Nodes: map[string]int{}}
	for _, v := range volumes {
		node := object.VolumeNode(v)
		s.note(v, nodes, pods)
		switch v.Status.Phase {
		case corev1.VolumeBound:
			s.Bound++
			if node != "" {
				s.Nodes[node]++
			}
		case corev1.VolumeReleased:
			s.Released = append(s.Released, ReleasedVolume{
				Claim:     v.Spec.ClaimRef.Namespace + "/" + v.Spec.ClaimRef.Name,
				Size:      v.Spec.Capacity.Storage().String(),
				Node:      node,
				KeptUntil: v.Annotations[object.KeptUntilAnnotation],
			})
		}
	}
	slices.SortFunc(s.Released, func(a, b ReleasedVolume) int {
		const never = "~" // comes after every date
		return cmp.Or(
			cmp.Compare(cmp.Or(a.KeptUntil, never), cmp.Or(b.KeptUntil, never)),
			cmp.Compare(a.Claim, b.Claim),
		)
	})
	return s
}

// volumes returns the rows about volumes, none if there are no volumes.
func (p *statusPrinter) volumes(s *VolumeSummary) [][]cell {
	if s == nil {
		return nil
	}
	text := fmt.Sprintf("%d bound", s.Bound)
	if where := s.places(); where != "" {
		text += " (" + where + ")"
	}
	if len(s.Released) > 0 {
		text += fmt.Sprintf(" · %d released, whose data is kept", len(s.Released))
	}
	rows := [][]cell{p.label("Volumes", text)}
	for _, v := range s.Released[:min(len(s.Released), shownVolumes)] {
		rows = append(rows, plain("", v.String()))
	}
	if more := len(s.Released) - shownVolumes; more > 0 {
		rows = append(rows, plain("", fmt.Sprintf("… and %d more: `mainstay get pv`", more)))
	}
	for _, v := range s.Unwanted[:min(len(s.Unwanted), shownVolumes)] {
		rows = append(rows, []cell{{"", ""}, {v.String(), yellow}})
	}
	for _, claim := range s.Oversized[:min(len(s.Oversized), shownVolumes)] {
		rows = append(rows, []cell{{"", ""}, {oneLine(claim.String()), yellow}})
	}
	return rows
}

// note records a volume in Unwanted or Oversized if it belongs there.
func (s *VolumeSummary) note(v *corev1.PersistentVolume, nodes []*corev1.Node, pods []*corev1.Pod) {
	ref := v.Spec.ClaimRef
	if ref == nil {
		return
	}
	claim, size := ref.Namespace+"/"+ref.Name, v.Spec.Capacity.Storage().String()
	if users := usersOf(ref, pods); v.Annotations[object.UnwantedAnnotation] != "" && len(users) > 0 {
		s.Unwanted = append(s.Unwanted, UnwantedVolume{claim, size, object.VolumeNode(v), users})
	}
	for _, node := range nodes {
		if disk, exceeds := object.ExceedsDisk(v, node); exceeds {
			s.Oversized = append(s.Oversized, plan.Oversized{
				Claim: claim,
				Size:  size,
				Node:  node.Name,
				Disk:  disk.String(),
			})
		}
	}
}

// usersOf returns the Pods that use a claim.
func usersOf(claim *corev1.ObjectReference, pods []*corev1.Pod) (names []string) {
	for _, pod := range pods {
		for _, used := range object.Claims(pod) {
			if pod.Namespace == claim.Namespace && used == claim.Name && !object.PodFinished(pod) {
				names = append(names, pod.Name)
			}
		}
	}
	return names
}

func (v UnwantedVolume) String() string {
	text := v.Claim + " " + v.Size
	if v.Node != "" {
		text += " on " + v.Node
	}
	return text + " is deleted once Pod " + strings.Join(v.Pods, ", ") + " has stopped"
}

// places says how many volumes each node holds, for up to shownVolumes nodes.
func (s *VolumeSummary) places() string {
	var nodes []string
	for node := range s.Nodes {
		nodes = append(nodes, node)
	}
	slices.SortFunc(nodes, func(a, b string) int {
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
