// Package overlap defines what the loader, the controllers and the nodes tell each other about running a new Pod beside
// the one that it replaces. Package controllers/podcontrol decides whether they do. Start at IsPreferred.
package overlap

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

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
