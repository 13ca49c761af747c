package declared

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// PodReplacementController returns the controller that stops Pods whose spec has changed in Git, or updates their
// images in place. A healthy Pod is left alone until the new images are on the node.
func PodReplacementController() engine.Controller {
	return engine.Controller{
		Name: "replace",
		Triggers: podTriggers(func(pod *corev1.Pod) bool {
			_, replaced := object.ReplacementImages(pod)
			return replaced
		}),
		Reconcile: replacePod,
	}
}

// podTriggers adds the Pods that match when they or their nodes change.
func podTriggers(match func(*corev1.Pod) bool) []engine.Trigger {
	return []engine.Trigger{
		engine.Each(func(pod *corev1.Pod) (state.Key, bool) { return state.KeyOf(pod), match(pod) }),
		engine.EachMany(func(r state.Reader, node *corev1.Node, add func(state.Key)) {
			for pod := range state.ListBy(r, tables.PodsByNode, node.Name) {
				if match(pod) {
					add(state.KeyOf(pod))
				}
			}
		}),
	}
}

func replacePod(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	pod, ok := state.Get[*corev1.Pod](tx, key)
	if !ok || pod.DeletionTimestamp != nil {
		return 0, nil
	}
	images, replaced := object.ReplacementImages(pod)
	if !replaced {
		return 0, nil
	}
	node, ok := state.Get[*corev1.Node](tx, state.Key{Name: pod.Spec.NodeName})
	if ok && podcontrol.AwaitsImages(tx, pod) && len(podcontrol.ImagesToPull(node, images)) > 0 {
		return 0, nil // The prepull controller requests the images. The node's next report triggers a retry.
	}
	if next := podspec.NewImagesRecord.OrZero(pod); next != nil && !podstatus.PodFinished(pod) {
		updated := podspec.WithImages(pod, next)
		delete(updated.Annotations, object.ReplaceAnnotation)
		delete(updated.Annotations, podspec.NewImagesRecord.Key)
		tx.Update(updated)
		return 0, nil
	}
	podcontrol.Delete(tx, pod, now)
	return 0, nil
}
