package node

import (
	"context"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// mountServiceAccount prepares the volume with the token of the Pod's service account, and reports whether the
// container can mount it. The container did not ask for this volume, so no failure here may keep the container from
// starting. If there is no token yet, the volume stays as it is, and syncFiles fills it later.
func (pv *podVolumes) mountServiceAccount(ctx context.Context, s startRequest) bool {
	if !podspec.MountsAccount(s.pod) || !runtime.CanMountServiceAccount(s.pod, s.container) {
		return false
	}
	if err := pv.writeServiceAccount(ctx, s.pod); err != nil {
		pv.recorder.Warning(s.pod, s.container.Name, "FailedMount",
			"the container starts without a service account token: "+err.Error())
		return false
	}
	return true
}

// writeServiceAccount updates the volume with the token of the Pod's service account, if the Pod mounts that volume.
func (pv *podVolumes) writeServiceAccount(ctx context.Context, pod *corev1.Pod) error {
	pv.mu.Lock()
	defer pv.mu.Unlock()
	if pv.removed || !podspec.MountsAccount(pod) {
		return nil
	}
	return pv.rt.WriteFiles(ctx, pod, runtime.ServiceAccountVolume, pv.files.Tokens.ServiceAccountFiles(pod.UID))
}

// missingTokenError returns an error if one of the Pod's volumes asks for a token that the node does not have.
func (pv *podVolumes) missingTokenError(pod *corev1.Pod) error {
	tokenErr := pv.files.Tokens.Err(pod.UID)
	for _, v := range object.MountedVolumes(&pod.Spec) {
		if tokenErr != nil && len(podspec.VolumeTokens(v)) > 0 {
			return &runtime.MountError{Volume: v.Name, Err: tokenErr}
		}
	}
	return nil
}
