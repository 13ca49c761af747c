package statefulset

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// statefulSetsForClaim adds the StatefulSets whose claim templates match the claim's name. They may be waiting for the
// claim to be deleted.
func statefulSetsForClaim(r state.Reader, claim *corev1.PersistentVolumeClaim, add func(state.Key)) {
	for set := range state.List[*appsv1.StatefulSet](r, claim.Namespace) {
		for i := range set.Spec.VolumeClaimTemplates {
			if strings.HasPrefix(claim.Name, set.Spec.VolumeClaimTemplates[i].Name+"-"+set.Name+"-") {
				add(state.KeyOf(set))
			}
		}
	}
}

// claimName returns the name of the claim that the Pod with an ordinal gets from a template.
func (r *statefulSetSync) claimName(template *corev1.PersistentVolumeClaim, ordinal int) string {
	return template.Name + "-" + r.set.Name + "-" + strconv.Itoa(ordinal)
}

// createClaims creates the missing claims of a Pod that is about to be created. It returns false if one of them is
// being deleted: then the Pod has to wait, or it would lose its volume.
func (r *statefulSetSync) createClaims(ordinal int) bool {
	for i := range r.set.Spec.VolumeClaimTemplates {
		template := &r.set.Spec.VolumeClaimTemplates[i]
		key := state.Key{Namespace: r.set.Namespace, Name: r.claimName(template, ordinal)}
		claim, ok := state.Get[*corev1.PersistentVolumeClaim](r.Tx, key)
		switch {
		case !ok:
			r.Tx.Create(r.newClaim(template, ordinal))
		case claim.DeletionTimestamp != nil:
			r.WaitReason = fmt.Sprintf("PersistentVolumeClaim %s is being deleted", key.Name)
			return false
		}
	}
	return true
}

func (r *statefulSetSync) newClaim(template *corev1.PersistentVolumeClaim, ordinal int) *corev1.PersistentVolumeClaim {
	claim := template.DeepCopy()
	claim.Namespace = r.set.Namespace
	claim.Name = r.claimName(template, ordinal)
	claim.Labels = labels.Merge(claim.Labels, r.set.Spec.Selector.MatchLabels)
	claim.OwnerReferences = r.claimOwners(nil, nil)
	claim.Status = corev1.PersistentVolumeClaimStatus{Phase: corev1.ClaimPending}
	return claim
}

// syncClaims updates the existing claims of all Pods: it sets the owners that the retention policy asks for, and gives
// each claim the size and the backup settings of its template. A claim whose Pod is missing is kept for that Pod.
//
// A deleted claim is recreated only for an unscheduled Pod, which cannot start without it. A running Pod would keep its
// old volume anyway. The exception is when Pods were just adopted after a cluster rebuild. The new store has none of
// their claims, so all claims are created. The claims find their volumes again by name.
func (r *statefulSetSync) syncClaims(adopted bool) {
	for i, pod := range r.pods {
		if pod != nil && (adopted || pod.Spec.NodeName == "") {
			r.createClaims(r.startOrdinal() + i)
		}
		r.syncClaimsOf(r.startOrdinal()+i, nil)
	}
	for _, pod := range r.condemned {
		r.syncClaimsOf(ordinalOf(pod), pod)
	}
}

// syncClaimsOf updates the claims of one ordinal. condemned is the ordinal's Pod if a scale-down is removing it, else
// nil.
func (r *statefulSetSync) syncClaimsOf(ordinal int, condemned *corev1.Pod) {
	for i := range r.set.Spec.VolumeClaimTemplates {
		template := &r.set.Spec.VolumeClaimTemplates[i]
		key := state.Key{Namespace: r.set.Namespace, Name: r.claimName(template, ordinal)}
		claim, ok := state.Get[*corev1.PersistentVolumeClaim](r.Tx, key)
		if !ok || claim.DeletionTimestamp != nil || tables.IsDeclared(r.Tx, claim) {
			continue // A claim that Git declares is managed only by Git.
		}
		updated := claim.DeepCopy()
		updated.OwnerReferences = r.claimOwners(claim.OwnerReferences, condemned)
		expandClaim(updated, template)
		if claim.Spec.VolumeName == "" { // It may be waiting for a source that will never have data.
			updated.Spec.DataSource, updated.Spec.DataSourceRef = template.Spec.DataSource, template.Spec.DataSourceRef
		}
		kube.CopyClaimSettings(&updated.ObjectMeta, template.Annotations)
		r.Tx.Update(updated)
	}
}

// claimOwners replaces the StatefulSet and its Pod among a claim's owners. Garbage collection deletes the claim when
// all of its owners are gone: with the Pod after scaling down, or with the StatefulSet.
func (r *statefulSetSync) claimOwners(current []metav1.OwnerReference, condemned *corev1.Pod) []metav1.OwnerReference {
	owners := slices.DeleteFunc(slices.Clone(current), func(ref metav1.OwnerReference) bool {
		return ref.Kind == "Pod" || ref.Kind == "StatefulSet" && ref.Name == r.set.Name
	})
	const deleteClaims = appsv1.DeletePersistentVolumeClaimRetentionPolicyType
	policy := r.set.Spec.PersistentVolumeClaimRetentionPolicy
	if policy == nil {
		policy = &appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy{WhenDeleted: deleteClaims}
	}
	owner := object.Object(nil)
	switch {
	case condemned != nil && policy.WhenScaled == deleteClaims:
		owner = condemned
	case policy.WhenDeleted == deleteClaims:
		owner = r.set
	default:
		return owners
	}
	return append(owners, *metav1.NewControllerRef(owner, object.KindOf(owner).GroupVersionKind))
}

// expandClaim raises a claim's storage request to match its template. Volumes never shrink.
func expandClaim(claim, template *corev1.PersistentVolumeClaim) {
	wanted := template.Spec.Resources.Requests[corev1.ResourceStorage]
	if current := claim.Spec.Resources.Requests[corev1.ResourceStorage]; current.Cmp(wanted) < 0 {
		claim.Spec.Resources.Requests[corev1.ResourceStorage] = wanted
	}
}
