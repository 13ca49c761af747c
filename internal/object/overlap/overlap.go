// Package overlap defines what the loader, the controllers and the nodes tell each other about running a new Pod beside
// the one that it replaces. Package controllers/podcontrol decides whether they do. Start at IsPreferred.
package overlap

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

const (
	// Annotation is Preferred on the Deployment of a Compose service that serves requests, and that nothing but its
	// claims keeps from overlapping. Unlike a strategy that the user has chosen, it gives way if overlap is impossible.
	Annotation = "compose.mainstay.dev/overlap"
	Preferred  = "preferred"

	// DatabaseAnnotation is set on a claim that is declared shared, once a node has found a database on its volume. Its
	// value describes that database. The declaration then has no effect.
	DatabaseAnnotation = "mainstay.dev/database"

	// ReasonPrefix begins the reason with which a node reports such a database. The claim's name follows it.
	ReasonPrefix = "HoldsDatabase/"
)

// IsPreferred reports whether a workload has the Annotation.
func IsPreferred(workload metav1.Object) bool {
	return workload.GetAnnotations()[Annotation] == Preferred
}

// HasOneContainer reports whether an object is a Compose service of which Compose would never run two containers. It
// omits StatefulSets, which keep that promise anyway.
func HasOneContainer(obj object.Object) bool {
	if obj.GetLabels()[object.ComposeServiceLabel] == "" {
		return false
	}
	switch workload := obj.(type) {
	case *appsv1.Deployment:
		return ptr.Deref(workload.Spec.Replicas, 1) == 1
	case *batchv1.Job:
		return ptr.Deref(workload.Spec.Parallelism, 1) == 1
	case *batchv1.CronJob:
		return true
	}
	return false
}

// IsShared reports whether a claim is declared shared, and no node has found a database on it.
func IsShared(claim *corev1.PersistentVolumeClaim) bool {
	return claim.Annotations[object.SharedAnnotation] == "true" && claim.Annotations[DatabaseAnnotation] == ""
}

// ReportedDatabase describes the database on a claim for which a container of a Pod is waiting, or returns "".
func ReportedDatabase(pod *corev1.Pod, claim string) string {
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if waiting := s.State.Waiting; waiting != nil && waiting.Reason == ReasonPrefix+claim {
			return waiting.Message
		}
	}
	return ""
}

// MayWrite reports whether a Pod has a claim, and does not mount it read-only.
func MayWrite(spec *corev1.PodSpec, claim string) bool {
	return slices.ContainsFunc(spec.Volumes, func(v corev1.Volume) bool {
		source := v.PersistentVolumeClaim
		return source != nil && source.ClaimName == claim && !source.ReadOnly && !isMountedReadOnly(spec, v.Name)
	})
}

// isMountedReadOnly is false for a volume without mounts, because it may keep the VOLUMEs of an image.
func isMountedReadOnly(spec *corev1.PodSpec, volume string) bool {
	isMounted := false
	for c := range podspec.Containers(spec) {
		for _, m := range c.VolumeMounts {
			if m.Name == volume && !m.ReadOnly {
				return false
			}
			isMounted = isMounted || m.Name == volume
		}
	}
	return isMounted
}
