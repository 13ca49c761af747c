package cli

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

func volumeFor(claim, node string, phase corev1.PersistentVolumePhase, until string) *corev1.PersistentVolume {
	v := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "v-" + claim}}
	if until != "" {
		v.Annotations = map[string]string{provision.KeptUntilAnnotation: until}
	}
	v.Spec.Capacity = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("2Gi")}
	v.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "shop", Name: claim}
	if node != "" {
		v.Spec.NodeAffinity = provision.VolumeAffinityFor(node)
	}
	v.Status.Phase = phase
	return v
}
