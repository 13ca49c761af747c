package volumes

import (
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// ImageClaim returns the claim of this name with which a Pod keeps the VOLUMEs of an image, or nil if its Deployment
// has no such claim. The claim is deleted with the Deployment.
func ImageClaim(r state.Reader, pod *corev1.Pod, name string) *corev1.PersistentVolumeClaim {
	creator, top := tables.Owners(r, pod)
	d, ok := top.(*appsv1.Deployment)
	if !ok {
		return nil
	}
	template := tables.TemplateOf(r, creator, pod) // A node may have invented the Pod's own spec.
	if !dockeropts.IsImageClaim(template.Annotations, &template.Spec, name) {
		return nil
	}
	claim := &corev1.PersistentVolumeClaim{}
	claim.Namespace, claim.Name = pod.Namespace, name
	claim.Labels = maps.Clone(d.Spec.Selector.MatchLabels)
	claim.Annotations = map[string]string{dockeropts.SizeAnnotation: dockeropts.OpenSize}
	claim.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(d, object.KindOf(d).GroupVersionKind)}
	claim.Spec = corev1.PersistentVolumeClaimSpec{
		AccessModes:      []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
		StorageClassName: ptr.To(provision.DefaultStorageClass),
		VolumeMode:       ptr.To(corev1.PersistentVolumeFilesystem),
	}
	claim.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
	if object.SettingsOf(claim).LimitsField != "" {
		claim.Annotations = nil
		claim.Spec.Resources.Requests[corev1.ResourceStorage] = tables.Cluster(r).Spec.VolumeSizeIn(claim.Namespace)
	}
	claim.Status.Phase = corev1.ClaimPending
	return claim
}

// ImageMounts returns the VOLUMEs of a container's image, each with the volume of the Pod that keeps it. The node
// reports them once it has created the container.
func ImageMounts(pod *corev1.Pod, container string) []corev1.VolumeMountStatus {
	return containerStatus(pod, container).VolumeMounts
}

// containerStatus returns the zero value if a container has no status.
func containerStatus(pod *corev1.Pod, container string) corev1.ContainerStatus {
	s := &pod.Status
	for _, statuses := range [][]corev1.ContainerStatus{s.InitContainerStatuses, s.ContainerStatuses} {
		for i := range statuses {
			if statuses[i].Name == container {
				return statuses[i]
			}
		}
	}
	return corev1.ContainerStatus{}
}

// HasMountedImageClaim reports whether a container of a Pod has had a volume for an image claim.
func HasMountedImageClaim(pod *corev1.Pod, claim string) bool {
	for container, name := range dockeropts.ImageClaims(pod.Annotations, &pod.Spec) {
		volume := dockeropts.ImageVolume(pod.Annotations, container)
		isKept := func(m corev1.VolumeMountStatus) bool { return m.Name == volume }
		if name == claim && slices.ContainsFunc(ImageMounts(pod, container), isKept) {
			return true
		}
	}
	return false
}
