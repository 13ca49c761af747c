package columns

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

func statefulSetRow(r *row, s *appsv1.StatefulSet) {
	ready := fmt.Sprintf("%d/%d", s.Status.ReadyReplicas, ptr.Deref(s.Spec.Replicas, 0))
	r.name()
	r.text("Ready", "Ready Pods, out of the desired number.", ready)
	r.age()
	r.containers(&s.Spec.Template)
}

func controllerRevisionRow(r *row, revision *appsv1.ControllerRevision) {
	controller := ""
	if ref := metav1.GetControllerOfNoCopy(revision); ref != nil {
		group, _, _ := strings.Cut(ref.APIVersion, "/")
		controller = strings.ToLower(ref.Kind) + "." + group + "/" + ref.Name
	}
	r.name()
	r.text("Controller", "The workload whose template it stores.", orNone(controller))
	r.text("Revision", "The revision number, which increases with each template change.", revision.Revision)
	r.age()
}

func storageClassRow(r *row, c *storagev1.StorageClass) {
	name := c.Name
	if provision.IsDefaultClass(c) {
		name += " (default)"
	}
	reclaim := ptr.Deref(c.ReclaimPolicy, corev1.PersistentVolumeReclaimDelete)
	binding := ptr.Deref(c.VolumeBindingMode, storagev1.VolumeBindingImmediate)
	r.nameAs(nameDescription, name)
	r.text("Provisioner", "The provisioner of its volumes.", c.Provisioner)
	r.text("ReclaimPolicy", "What happens to a volume when its claim is deleted.", string(reclaim))
	r.text("VolumeBindingMode", "Whether a claim waits for the first Pod that uses it.", string(binding))
	r.text("AllowVolumeExpansion", "Whether its volumes can grow.", ptr.Deref(c.AllowVolumeExpansion, false))
	r.age()
}

func volumeRow(r *row, v *corev1.PersistentVolume) {
	claim := ""
	if ref := v.Spec.ClaimRef; ref != nil {
		claim = ref.Namespace + "/" + ref.Name
	}
	phase := string(v.Status.Phase)
	if v.DeletionTimestamp != nil {
		phase = terminating
	}
	reclaim := v.Spec.PersistentVolumeReclaimPolicy
	r.name()
	r.text("Capacity", "Its size.", v.Spec.Capacity.Storage().String())
	r.text("Access Modes", "How it can be mounted.", accessModes(v.Spec.AccessModes))
	r.text("Reclaim Policy", "What happens to it when its claim is deleted.", string(reclaim))
	r.text("Status", "Available, Bound or Released.", phase)
	r.text("Claim", "The claim that it belongs to, or belonged to.", claim)
	r.text("StorageClass", "Its StorageClass.", provision.VolumeClass(v))
	r.text("VolumeAttributesClass", "Not used.", ptr.Deref(v.Spec.VolumeAttributesClassName, unset))
	r.text("Reason", "Why it is in this state.", v.Status.Reason)
	r.age()
	r.text("VolumeMode", "Filesystem or Block.", string(ptr.Deref(v.Spec.VolumeMode, unset))).wide()
}

func claimRow(r *row, c *corev1.PersistentVolumeClaim) {
	phase := string(c.Status.Phase)
	if c.DeletionTimestamp != nil {
		phase = terminating
	}
	var capacity, modes string
	if c.Spec.VolumeName != "" {
		capacity = c.Status.Capacity.Storage().String()
		modes = accessModes(c.Status.AccessModes)
	}
	class, _ := provision.ClaimClass(c)
	r.name()
	r.text("Status", "Pending, or Bound to a volume.", phase)
	r.text("Volume", "The volume that it is bound to.", c.Spec.VolumeName)
	r.text("Capacity", "The volume's size.", capacity)
	r.text("Access Modes", "How the volume can be mounted.", modes)
	r.text("StorageClass", "Its StorageClass.", class)
	r.text("VolumeAttributesClass", "Not used.", ptr.Deref(c.Spec.VolumeAttributesClassName, unset))
	r.age()
	r.text("VolumeMode", "Filesystem or Block.", string(ptr.Deref(c.Spec.VolumeMode, unset))).wide()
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
