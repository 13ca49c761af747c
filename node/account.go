package node

import (
	"context"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/object"
)

// mountAccount prepares the volume with the token of the Pod's service account, and reports whether the container can
// mount it. The container did not ask for this volume, so nothing here may keep it from starting (P5). If there is no
// token yet, the volume stays as it is, and syncFiles fills it later.
func (w *worker) mountAccount(ctx context.Context, s start) bool {
	if !object.MountsAccount(s.pod) || !runtime.HasRoomForAccount(s.pod, s.container) {
		return false
	}
	if err := w.writeAccount(ctx, s.pod); err != nil {
		w.recorder.warning(s.pod, s.container.Name, "FailedMount",
			"the container starts without a service account token: "+err.Error())
		return false
	}
	return true
}

// writeAccount updates the volume with the token of the Pod's service account, if the Pod has one.
func (w *worker) writeAccount(ctx context.Context, pod *corev1.Pod) error {
	w.volumes.mu.Lock()
	defer w.volumes.mu.Unlock()
	if w.volumes.removed || !object.MountsAccount(pod) {
		return nil
	}
	return w.rt.WriteFiles(ctx, pod, runtime.AccountVolume, w.files.Tokens.Account(pod.UID))
}

// lackOfTokens returns an error if one of the Pod's volumes asks for a token that the node does not have.
func (w *worker) lackOfTokens(pod *corev1.Pod) error {
	lack := w.files.Tokens.Lack(pod.UID)
	for _, v := range object.MountedVolumes(&pod.Spec) {
		if lack != nil && len(object.VolumeTokens(v)) > 0 {
			return &runtime.MountError{Volume: v.Name, Err: lack}
		}
	}
	return nil
}
