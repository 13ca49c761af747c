package volumes

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/overlap"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// This file decides which Pods may use a volume at the same time, on one node.

// IsDeclaredShared reports whether a claim exists, and overlap.IsShared.
func IsDeclaredShared(r state.Reader, key state.Key) bool {
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](r, key)
	return ok && overlap.IsShared(claim)
}

// ExclusiveClaims returns the claims that keep a Pod from running beside the one that it replaces. It may be a
// database, whose files two writers would corrupt.
func ExclusiveClaims(r state.Reader, namespace string, spec *corev1.PodSpec) (found []*corev1.PersistentVolumeClaim) {
	for _, v := range spec.Volumes {
		if v.PersistentVolumeClaim == nil {
			continue
		}
		key := state.Key{Namespace: namespace, Name: v.PersistentVolumeClaim.ClaimName}
		if claim, ok := state.Get[*corev1.PersistentVolumeClaim](r, key); ok && isExclusive(r, claim, spec) {
			found = append(found, claim)
		}
	}
	return found
}

func isExclusive(r state.Reader, claim *corev1.PersistentVolumeClaim, spec *corev1.PodSpec) bool {
	if slices.Contains(claim.Spec.AccessModes, corev1.ReadWriteOncePod) {
		return true
	}
	return overlap.MayWrite(spec, claim.Name) && !overlap.IsShared(claim) && !allowsSeveralNodes(r, claim)
}

func allowsSeveralNodes(r state.Reader, claim *corev1.PersistentVolumeClaim) bool {
	if volume := BoundVolume(r, claim); volume != nil {
		return provision.IsSharedVolume(volume.Spec.AccessModes)
	}
	return provision.IsSharedVolume(claim.Spec.AccessModes)
}

// IsSingleWriter reports whether a Deployment has one Pod, which has an exclusive claim.
func IsSingleWriter(r state.Reader, d *appsv1.Deployment) bool {
	return ptr.Deref(d.Spec.Replicas, 1) <= 1 && len(ExclusiveClaims(r, d.Namespace, &d.Spec.Template.Spec)) > 0
}

// MayStartBeside reports whether a Pod may start on a claim while another Pod is still stopping there.
func MayStartBeside(r state.Reader, claim *corev1.PersistentVolumeClaim, pod, stopping *corev1.Pod) bool {
	if !isExclusive(r, claim, &pod.Spec) || !isExclusive(r, claim, &stopping.Spec) {
		return true
	}
	// Two services that both declare the volume use it together all the time. That is not so after a rename.
	own, other := deploymentOf(r, pod), deploymentOf(r, stopping)
	if own == nil || other == nil || own.UID == other.UID {
		return false
	}
	keepsWriting := ptr.Deref(other.Spec.Replicas, 1) > 0 && overlap.MayWrite(&other.Spec.Template.Spec, claim.Name)
	return tables.ProjectName(other) != "" && keepsWriting
}

// Predecessor returns an outdated Pod that may still write to the volume of a single writer's new Pod, or nil. Such a
// pair exists if the claim turned out to be exclusive only after the new Pod had been created.
func Predecessor(r state.Reader, pod *corev1.Pod) *corev1.Pod {
	creator, top := tables.Owners(r, pod)
	d, ok := top.(*appsv1.Deployment)
	if !ok || !IsSingleWriter(r, d) || !object.IsUpToDate(d, creator, pod) {
		return nil
	}
	const hash = appsv1.DefaultDeploymentUniqueLabelKey
	for _, claim := range ExclusiveClaims(r, pod.Namespace, &pod.Spec) {
		for _, other := range PodsUsing(r, state.KeyOf(claim)) {
			owner := deploymentOf(r, other)
			isOutdated := owner != nil && owner.UID == d.UID && other.Labels[hash] != pod.Labels[hash]
			if isOutdated && other.Spec.NodeName == pod.Spec.NodeName {
				return other
			}
		}
	}
	return nil
}

// deploymentOf returns the Deployment of a Pod, also if a node has reported the Pod after a rebuild, or else nil.
func deploymentOf(r state.Reader, pod *corev1.Pod) *appsv1.Deployment {
	_, top := tables.Owners(r, pod)
	if d, ok := top.(*appsv1.Deployment); ok {
		return d
	}
	return tables.DeploymentOfOrphan(r, pod)
}
