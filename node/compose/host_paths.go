package compose

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

type hostPaths struct{ *hook.Node }

// checkReleased makes a new Compose service wait while a terminating Pod has data in one of its host paths.
// After the rename of a project, the old database runs until its dependents have stopped.
func (h hostPaths) checkReleased(_ context.Context, s *hook.Start) error {
	paths := writtenHostPaths(s.Pod)
	if !s.IsFirst || len(paths) == 0 || projectOf(s.Pod) == "" {
		return nil
	}
	for _, other := range h.Pods() {
		pod, isStopping := other.Pod, other.IsTerminating && !other.IsFinished
		// Within a project, rollouts decide which Pods may overlap.
		if !isStopping || pod.Namespace == s.Pod.Namespace && len(object.StopsAfter(pod)) == 0 {
			continue
		}
		for _, path := range writtenHostPaths(pod) {
			if slices.Contains(paths, path) {
				message := fmt.Sprintf("waiting until the previous user of %s has stopped", path)
				return &runtime.WaitError{Reason: runtime.DefaultWaitingReason(s.Pod), Message: message}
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
		for c := range podspec.Containers(&pod.Spec) {
			if slices.ContainsFunc(c.VolumeMounts, writes) {
				paths = append(paths, v.HostPath.Path)
			}
		}
	}
	return paths
}
