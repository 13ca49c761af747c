package volume

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// addImageClaims adds the claims with which a Pod keeps the VOLUMEs of its images.
func addImageClaims(_ state.Reader, pod *corev1.Pod, add func(state.Key)) {
	for _, claim := range dockeropts.ImageClaims(pod.Annotations, &pod.Spec) {
		add(state.Key{Namespace: pod.Namespace, Name: claim})
	}
}

// syncImageClaim creates the claim for the VOLUMEs of an image once a node has found one. It also does so if the claim
// has had a volume, as after a revert or a rebuild, even if that volume is lost. It does nothing for other claims.
func syncImageClaim(tx *state.Txn, key state.Key, now time.Time) {
	for _, pod := range slices.Collect(state.ListBy(tx, tables.PodsByClaim, key.String())) {
		if !podcontrol.Active(pod) || !dockeropts.IsImageClaim(pod.Annotations, &pod.Spec, key.Name) {
			continue
		}
		isRequested := dockeropts.RequestsClaim(pod, key.Name)
		claim, exists := state.Get[*corev1.PersistentVolumeClaim](tx, key)
		if !exists {
			if !isRequested && !volumes.HasMountedImageClaim(pod, key.Name) && volumes.LastVolume(tx, key) == nil {
				continue
			}
			claim = volumes.ImageClaim(tx, pod, key.Name)
			if claim == nil {
				continue
			}
			tx.Create(claim)
		}
		if isRequested {
			serveRequest(tx, pod, claim, now)
		}
	}
}

// serveRequest gives a claim an empty volume on the node of a Pod that was scheduled without it. If the claim's data
// may be elsewhere, on another node or in a backup, it deletes the Pod. The scheduler then places the next one.
// A Pod that has lost its volume gets no empty one, as with any other claim.
func serveRequest(tx *state.Txn, pod *corev1.Pod, claim *corev1.PersistentVolumeClaim, now time.Time) {
	volume := volumes.LastVolume(tx, state.KeyOf(claim))
	switch {
	case volume != nil && volumes.IsLocal(volume) && provision.VolumeNode(volume) == pod.Spec.NodeName:
	case volume == nil && mayStartEmpty(tx, claim, pod.Spec.NodeName):
		if !volumes.HasMountedImageClaim(pod, claim.Name) {
			volumes.Provision(tx, claim, pod.Spec.NodeName, now)
		}
	case volume == nil || provision.VolumeNode(volume) != "":
		podcontrol.Delete(tx, pod, now)
	}
}

func mayStartEmpty(r state.Reader, claim *corev1.PersistentVolumeClaim, nodeName string) bool {
	class, _, hasClass := volumes.ClassOf(r, claim)
	node, hasNode := state.Get[*corev1.Node](r, state.Key{Name: nodeName})
	return hasClass && hasNode && volumes.CanProvision(class) && volumes.AllowsNode(class, node) &&
		claim.Spec.VolumeName == "" && claim.DeletionTimestamp == nil && len(volumes.AwaitedNodes(r)) == 0 &&
		tables.Transfer(r, state.KeyOf(claim)) == nil && volumes.AwaitedData(r, claim) == ""
}
