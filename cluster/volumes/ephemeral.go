package volumes

import (
	"maps"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

// EphemeralClaim returns the claim for a Pod's ephemeral volume, or nil if the Pod has no ephemeral volume of this
// name. The claim is deleted with the Pod.
func EphemeralClaim(pod *corev1.Pod, volume string) *corev1.PersistentVolumeClaim {
	for i := range pod.Spec.Volumes {
		v := &pod.Spec.Volumes[i]
		if v.Name != volume || v.Ephemeral == nil || v.Ephemeral.VolumeClaimTemplate == nil {
			continue
		}
		template := v.Ephemeral.VolumeClaimTemplate
		claim := &corev1.PersistentVolumeClaim{Spec: *template.Spec.DeepCopy()}
		claim.Namespace, claim.Name = pod.Namespace, pod.Name+"-"+volume
		claim.Labels = maps.Clone(template.Labels)
		claim.Annotations = maps.Clone(template.Annotations)
		claim.OwnerReferences = []metav1.OwnerReference{
			*metav1.NewControllerRef(pod, object.KindFor[*corev1.Pod]().GroupVersionKind),
		}
		claim.Status.Phase = corev1.ClaimPending
		metav1.SetMetaDataAnnotation(&claim.ObjectMeta, provision.EphemeralAnnotation, "true")
		return claim
	}
	return nil
}
