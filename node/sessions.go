package node

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/session"
)

// serveSessions serves exec, attach and port-forward for the node's Pods until ctx is done.
func (a *agent) serveSessions(ctx context.Context) error {
	return a.deps.sessions.Run(ctx, session.Agent{
		Pod: func(uid types.UID) *corev1.Pod {
			if w := a.workerByUID(uid); w != nil {
				return w.snapshot()
			}
			return nil
		},
		Changed: func(uid types.UID) {
			if w := a.workerByUID(uid); w != nil {
				w.wake.Send()
			}
		},
		Record: func(pod *corev1.Pod, reason, message string) { a.deps.recorder.normal(pod, "", reason, message) },
	})
}

// withoutEphemeralContainers returns a Pod without the debug containers that servers show in its spec. Debug containers
// are not part of the desired state, so they must not be stored in the labels from which a Pod is recovered.
func withoutEphemeralContainers(pod *corev1.Pod) *corev1.Pod {
	if len(pod.Spec.EphemeralContainers) == 0 {
		return pod
	}
	plain := *pod
	plain.Spec.EphemeralContainers = nil
	return &plain
}
