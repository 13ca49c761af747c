package health

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
)

// MissingVolume is a volume whose data is not on its node any more.
type MissingVolume struct {
	Claim  string `json:"claim"`            // namespace/name
	Volume string `json:"volume,omitempty"` // "" if the PersistentVolume is also gone
	Node   string `json:"node"`

	HasFailed bool `json:"-"` // the PersistentVolume exists, and its claim still needs it
}

// Describe says what is missing, and what to do.
func (v MissingVolume) Describe(scope trailer.Scope) string {
	remedy := "copy volume " + v.Volume + " back, or discard it with " + scope.Line(trailer.DeleteVolume, v.Claim)
	if v.Volume == "" {
		remedy = "copy its volume back, or change the claim's Pod to get an empty volume"
	}
	return v.Claim + " is missing on " + v.Node + ": " + remedy
}

// MissingVolumes returns the volumes that their node reports as missing, and the claims without a volume whose Pod has
// lost its data. all must be complete.
func MissingVolumes(all []*corev1.PersistentVolume, pods []*corev1.Pod) (missing []MissingVolume) {
	known := map[string]bool{}
	for _, v := range all {
		if ref := v.Spec.ClaimRef; ref != nil {
			claim := ref.Namespace + "/" + ref.Name
			known[claim] = true
			if volumes.IsMissing(v) {
				hasFailed := v.Status.Phase == corev1.VolumeFailed
				missing = append(missing, MissingVolume{claim, v.Name, provision.VolumeNode(v), hasFailed})
			}
		}
	}
	for _, pod := range pods {
		if !mustHaveVolumes(pod) {
			continue
		}
		for _, name := range provision.Claims(pod) {
			claim := pod.Namespace + "/" + name
			isUnused := dockeropts.IsImageClaim(pod.Annotations, &pod.Spec, name) &&
				!volumes.HasMountedImageClaim(pod, name)
			if !known[claim] && !isUnused {
				known[claim] = true
				missing = append(missing, MissingVolume{Claim: claim, Node: pod.Spec.NodeName})
			}
		}
	}
	return missing
}

// mustHaveVolumes reports whether a Pod is live and has a node. The scheduler binds a Pod and its claims together, so
// if one of them has no volume, the Pod was adopted from a node that has lost the data.
func mustHaveVolumes(pod *corev1.Pod) bool { return pod.Spec.NodeName != "" && isLive(pod) }

func isLive(pod *corev1.Pod) bool { return pod.DeletionTimestamp == nil && !podstatus.PodFinished(pod) }
