package volumes

import (
	"path"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/lineage"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// TrackImagePaths records which VOLUMEs an image claim keeps, and a loss for each one that a new image has dropped
// (P13). No commit can be held for that, because only a node sees the image. It does nothing for other claims.
//
// The path is not simply kept on the volume: a VOLUME is often dropped because old files there hide those of the image.
func TrackImagePaths(tx *state.Txn, key state.Key, now time.Time) {
	claim, exists := state.Get[*corev1.PersistentVolumeClaim](tx, key)
	pod := newestImageClaimPod(tx, key)
	if !exists || pod == nil || tables.Level(tx) < object.UnmountedLevel {
		return
	}
	kept, declared, isKnown := mountedPaths(pod, key.Name)
	stored := BoundVolume(tx, claim)
	if !isKnown || stored == nil || hasImagePaths(claim, kept) && hasImagePaths(stored, kept) {
		return
	}
	var losses []object.DataLoss
	for _, at := range ImagePaths(tx, key) {
		contains := func(dir string) bool { return strings.HasPrefix(at+"/", dir+"/") }
		if !slices.ContainsFunc(kept, contains) && !slices.Contains(declared, at) {
			loss := newLoss(string(pod.UID)+" "+at, object.LossUnmounted, time.Time{}, now)
			loss.Path = at
			losses = append(losses, loss)
		}
	}
	volume := stored.DeepCopy()
	lineage.AddLosses(volume, losses...)
	dockeropts.ImagePathsRecord.Set(volume, kept)
	tx.Update(volume)
	state.Edit(tx, key, func(c *corev1.PersistentVolumeClaim) { dockeropts.ImagePathsRecord.Set(c, kept) })
}

// ImagePaths returns the VOLUMEs that an image claim has kept last, or nil if they are unknown. The claim's record
// outlasts a move or a restore, and the volume's outlasts a rename.
func ImagePaths(r state.Reader, key state.Key) (paths []string) {
	if claim, exists := state.Get[*corev1.PersistentVolumeClaim](r, key); exists {
		paths = dockeropts.ImagePathsRecord.OrZero(claim)
	}
	if volume := LastVolume(r, key); paths == nil && volume != nil {
		paths = dockeropts.ImagePathsRecord.OrZero(volume)
	}
	return paths
}

func hasImagePaths(o object.Object, paths []string) bool {
	recorded := dockeropts.ImagePathsRecord.OrZero(o)
	return recorded != nil && slices.Equal(recorded, paths)
}

// newestImageClaimPod returns the newest Pod that has a claim as an image claim and is not being deleted, or nil.
func newestImageClaimPod(r state.Reader, claim state.Key) (newest *corev1.Pod) {
	for pod := range state.ListBy(r, tables.PodsByClaim, claim.String()) {
		if pod.DeletionTimestamp != nil || !dockeropts.IsImageClaim(pod.Annotations, &pod.Spec, claim.Name) {
			continue
		}
		if newest == nil || newest.CreationTimestamp.Before(&pod.CreationTimestamp) {
			newest = pod
		}
	}
	return newest
}

// mountedPaths returns the VOLUMEs that a Pod keeps on an image claim, sorted, and the paths at which those containers
// declare a mount. isKnown is false until all of them have run.
func mountedPaths(pod *corev1.Pod, claim string) (kept, declared []string, isKnown bool) {
	kept = []string{} // not null in JSON
	for c := range podspec.Containers(&pod.Spec) {
		volume := dockeropts.ImageVolume(pod.Annotations, c.Name)
		if !isVolumeOfClaim(pod, volume, claim) {
			continue
		}
		status := containerStatus(pod, c.Name)
		if status.ContainerID == "" || status.State.Waiting != nil {
			return nil, nil, false
		}
		for _, m := range status.VolumeMounts {
			if m.Name == volume {
				kept = append(kept, m.MountPath)
			}
		}
		for _, m := range c.VolumeMounts {
			declared = append(declared, path.Join("/", m.MountPath))
		}
		options, _ := dockeropts.ContainerOptionsOf(pod.Annotations, c.Name) // validated
		for at := range options.Tmpfs {
			declared = append(declared, path.Join("/", at))
		}
	}
	slices.Sort(kept)
	return slices.Compact(kept), declared, true
}

func isVolumeOfClaim(pod *corev1.Pod, volume, claim string) bool {
	return slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool {
		return v.Name == volume && v.PersistentVolumeClaim != nil && v.PersistentVolumeClaim.ClaimName == claim
	})
}
