package simulate

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/uptime"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// readyAge is how long ago a simulated Pod became Ready: longer than any minReadySeconds.
const readyAge = 24 * time.Hour

// podSimulator simulates the agents of all Ready nodes: bound Pods become Ready, the Pods of Jobs succeed, and Pods
// that are being deleted disappear. It calls onStop for each of those.
func podSimulator(onStop func(state.Reader, *corev1.Pod)) engine.Controller {
	return engine.Controller{
		Name:     "simulated agents",
		Triggers: []engine.Trigger{engine.Each(engine.Self[*corev1.Pod])},
		Reconcile: func(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
			pod, ok := state.Get[*corev1.Pod](tx, key)
			if !ok || !nodeReady(tx, pod.Spec.NodeName) {
				return 0, nil
			}
			if pod.DeletionTimestamp != nil {
				onStop(tx, pod)
			}
			advancePod(tx, pod, now)
			return 0, nil
		},
	}
}

func nodeReady(r state.Reader, name string) bool {
	node, ok := state.Get[*corev1.Node](r, state.Key{Name: name})
	return ok && object.NodeReady(node)
}

func advancePod(tx *state.Txn, pod *corev1.Pod, now time.Time) {
	switch {
	case pod.DeletionTimestamp != nil:
		tables.RemovePod(tx, pod, now)
	case podstatus.PodFinished(pod):
	case jobOf(tx, pod) != nil:
		completeJobPod(tx, pod)
	case podstatus.PodReady(pod) && !uptime.JustStarted(pod):
	default:
		running := pod.DeepCopy()
		running.Status.Phase = corev1.PodRunning
		since := metav1.NewTime(now.Add(-readyAge).Truncate(time.Second))
		for _, typ := range []corev1.PodConditionType{corev1.PodInitialized, corev1.ContainersReady, corev1.PodReady} {
			setCondition(&running.Status, corev1.PodCondition{
				Type:               typ,
				Status:             corev1.ConditionTrue,
				LastTransitionTime: since,
			})
		}
		tx.SetStatus(running)
	}
}

func setCondition(status *corev1.PodStatus, condition corev1.PodCondition) {
	status.Conditions = slices.DeleteFunc(status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == condition.Type
	})
	status.Conditions = append(status.Conditions, condition)
}

// imagePullSimulator simulates image pulls: every image listed in object.PullAnnotation appears on the node
// immediately.
func imagePullSimulator() engine.Controller {
	return engine.Controller{
		Name:     "simulated pulls",
		Triggers: []engine.Trigger{engine.Each(engine.Self[*corev1.Node])},
		Reconcile: func(tx *state.Txn, key state.Key, _ time.Time) (time.Duration, error) {
			node, ok := state.Get[*corev1.Node](tx, key)
			if !ok || node.Annotations[object.PullAnnotation] == "" {
				return 0, nil
			}
			pulled := node.DeepCopy()
			for image := range strings.SplitSeq(node.Annotations[object.PullAnnotation], ",") {
				if !hasImage(pulled, image) {
					pulled.Status.Images = append(pulled.Status.Images, corev1.ContainerImage{Names: []string{image}})
				}
			}
			tx.SetStatus(pulled)
			return 0, nil
		},
	}
}

func hasImage(node *corev1.Node, name string) bool {
	return slices.ContainsFunc(node.Status.Images, func(image corev1.ContainerImage) bool {
		return slices.Contains(image.Names, name)
	})
}
