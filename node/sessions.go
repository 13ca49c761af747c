package node

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/session"
)

// serveSessions lets people into the node's Pods until ctx ends.
func (a *agent) serveSessions(ctx context.Context) error {
	return a.tools.sessions.Run(ctx, session.Agent{
		Pod: func(uid types.UID) *corev1.Pod {
			if w := a.workerByUID(uid); w != nil {
				return w.snapshot()
			}
			return nil
		},
		Changed: func(uid types.UID) {
			if w := a.workerByUID(uid); w != nil {
				nudge(w.wake)
			}
		},
		Record: func(pod *corev1.Pod, reason, message string) { a.tools.recorder.normal(pod, "", reason, message) },
	})
}

// workerByUID returns the worker of a Pod, or nil.
func (a *agent) workerByUID(uid types.UID) *worker {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.workers[uid]
}

// withoutDebug returns a Pod without the debug containers that servers show in its spec. They are not part of what is
// desired, so they must not get into the labels from which a Pod is recovered.
func withoutDebug(pod *corev1.Pod) *corev1.Pod {
	if len(pod.Spec.EphemeralContainers) == 0 {
		return pod
	}
	plain := *pod
	plain.Spec.EphemeralContainers = nil
	return &plain
}
