package provision

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

// FeatureBackupStop, in a Node's status.declaredFeatures, means that the agent itself stops a Pod's containers for a
// backup or a move, and starts them again. Otherwise servers evict the Pod.
const FeatureBackupStop = "BackupStop"

// StoppedForCopy is the reason of a container's termination for a backup or a move, and of its wait afterwards.
// It is also why the Pod is not Ready while it must stay stopped.
const StoppedForCopy = "StoppedForCopy"

// UsesClaim reports whether a Pod has a claim among its volumes.
func UsesClaim(pod *corev1.Pod, claim types.NamespacedName) bool {
	for _, name := range Claims(pod) {
		if name == claim.Name && pod.Namespace == claim.Namespace {
			return true
		}
	}
	return false
}
