package successors

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/node/hook"
)

// maxPredecessorWait bounds the wait for a removal that is stuck. Each resource of a Pod also has its own guard.
const maxPredecessorWait = 5 * time.Second

// Handover returns the feature that makes the next Pod of a Compose service wait until its predecessor has vacated.
// Servers replace a Pod as soon as its containers have exited. So a successor with a prepared sandbox would overtake
// the removal of its predecessor, and find the service's address, host ports and volumes taken.
func Handover(node *hook.Node) hook.Feature {
	return hook.Feature{Steps: hook.Steps{
		BeforeSandbox: func(ctx context.Context, pod *corev1.Pod) { awaitPredecessors(ctx, node, pod) },
		MustVacate:    func(pod *corev1.Pod) bool { return serviceOf(pod) != "" },
	}}
}

func serviceOf(pod *corev1.Pod) string { return pod.Labels[object.ComposeServiceLabel] }

func awaitPredecessors(ctx context.Context, node *hook.Node, pod *corev1.Pod) {
	if serviceOf(pod) == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxPredecessorWait)
	defer cancel()
	for _, old := range node.Pods() {
		isSameService := old.Namespace == pod.Namespace && serviceOf(old.Pod) == serviceOf(pod)
		if isSameService && old.DeletionTimestamp != nil && podstatus.PodFinished(old.Pod) {
			select {
			case <-old.Vacated:
			case <-ctx.Done():
			}
		}
	}
}
