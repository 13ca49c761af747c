package node

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// checkHostPathsReleased makes a new Compose service wait while a terminating Pod has data in one of its host paths.
// After the rename of a project, the old database runs until its dependents have stopped.
func (w *podWorker) checkHostPathsReleased(s startRequest) error {
	paths := writtenHostPaths(s.pod)
	if !s.isFirstStart || len(paths) == 0 || s.pod.Annotations[dockeropts.PodOptionKey("project")] == "" {
		return nil
	}
	for _, other := range w.workers() {
		other.mu.Lock()
		pod, isStopping := other.pod, other.terminating && !other.finished
		other.mu.Unlock()
		// Within a project, rollouts decide which Pods may overlap.
		if !isStopping || pod.Namespace == s.pod.Namespace && len(object.StopsAfter(pod)) == 0 {
			continue
		}
		for _, path := range writtenHostPaths(pod) {
			if slices.Contains(paths, path) {
				message := fmt.Sprintf("waiting until the previous user of %s has stopped", path)
				return &runtime.WaitError{Reason: defaultWaitingReason(s.pod), Message: message}
			}
		}
	}
	return nil
}

// writtenHostPaths returns the paths of the node in which a Pod may change data.
func writtenHostPaths(pod *corev1.Pod) (paths []string) {
	for _, v := range pod.Spec.Volumes {
		if v.HostPath == nil || composeview.IsSystemPath(v.HostPath.Path) {
			continue
		}
		writes := func(m corev1.VolumeMount) bool { return m.Name == v.Name && !m.ReadOnly }
		for c := range containers(pod) {
			if slices.ContainsFunc(c.VolumeMounts, writes) {
				paths = append(paths, v.HostPath.Path)
			}
		}
	}
	return paths
}
