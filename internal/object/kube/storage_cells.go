package kube

import (
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

const (
	terminating = "Terminating"
	unset       = "<unset>"
)

func statefulSetCells(s *appsv1.StatefulSet) []any {
	names, images := containerCells(&s.Spec.Template)
	ready := fmt.Sprintf("%d/%d", s.Status.ReadyReplicas, ptr.Deref(s.Spec.Replicas, 0))
	return []any{s.Name, ready, age(s.CreationTimestamp), names, images}
}

func controllerRevisionCells(r *appsv1.ControllerRevision) []any {
	controller := ""
	if ref := metav1.GetControllerOfNoCopy(r); ref != nil {
		group, _, _ := strings.Cut(ref.APIVersion, "/")
		controller = strings.ToLower(ref.Kind) + "." + group + "/" + ref.Name
	}
	return []any{r.Name, orNone(controller), r.Revision, age(r.CreationTimestamp)}
}

func storageClassCells(c *storagev1.StorageClass) []any {
	name := c.Name
	if provision.IsDefaultClass(c) {
		name += " (default)"
	}
	return []any{
		name,
		c.Provisioner,
		string(ptr.Deref(c.ReclaimPolicy, corev1.PersistentVolumeReclaimDelete)),
		string(ptr.Deref(c.VolumeBindingMode, storagev1.VolumeBindingImmediate)),
		ptr.Deref(c.AllowVolumeExpansion, false),
		age(c.CreationTimestamp),
	}
}

func volumeCells(v *corev1.PersistentVolume) []any {
	claim := ""
	if ref := v.Spec.ClaimRef; ref != nil {
		claim = ref.Namespace + "/" + ref.Name
	}
	phase := string(v.Status.Phase)
	if v.DeletionTimestamp != nil {
		phase = terminating
	}
	return []any{
		v.Name,
		v.Spec.Capacity.Storage().String(),
		accessModes(v.Spec.AccessModes),
		string(v.Spec.PersistentVolumeReclaimPolicy),
		phase,
		claim,
		classOf(v, v.Spec.StorageClassName),
		ptr.Deref(v.Spec.VolumeAttributesClassName, unset),
		v.Status.Reason,
		age(v.CreationTimestamp),
		string(ptr.Deref(v.Spec.VolumeMode, unset)),
	}
}

func claimCells(c *corev1.PersistentVolumeClaim) []any {
	phase := string(c.Status.Phase)
	if c.DeletionTimestamp != nil {
		phase = terminating
	}
	var capacity, modes string
	if c.Spec.VolumeName != "" {
		capacity = c.Status.Capacity.Storage().String()
		modes = accessModes(c.Status.AccessModes)
	}
	return []any{
		c.Name,
		phase,
		c.Spec.VolumeName,
		capacity,
		modes,
		classOf(c, ptr.Deref(c.Spec.StorageClassName, "")),
		ptr.Deref(c.Spec.VolumeAttributesClassName, unset),
		age(c.CreationTimestamp),
		string(ptr.Deref(c.Spec.VolumeMode, unset)),
	}
}

// classOf returns the class of a claim or volume: older manifests name it in an annotation.
func classOf(obj metav1.Object, field string) string {
	if class, ok := obj.GetAnnotations()[corev1.BetaStorageClassAnnotation]; ok {
		return class
	}
	return field
}

var modeNames = []struct {
	mode  corev1.PersistentVolumeAccessMode
	short string
}{
	{corev1.ReadWriteOnce, "RWO"},
	{corev1.ReadOnlyMany, "ROX"},
	{corev1.ReadWriteMany, "RWX"},
	{corev1.ReadWriteOncePod, "RWOP"},
}

// accessModes formats access modes with Kubernetes' abbreviations, such as RWO.
func accessModes(modes []corev1.PersistentVolumeAccessMode) string {
	var short []string
	for _, name := range modeNames {
		if slices.Contains(modes, name.mode) {
			short = append(short, name.short)
		}
	}
	return strings.Join(short, ",")
}
