package declared

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// This is promise P6 for Pods without a controller.
func TestDeclaredPodReplacementWaitsForImage(t *testing.T) {
	prepulls := []corev1.NodeCondition{{Type: object.PullCondition, Status: corev1.ConditionTrue}}
	newImage := []corev1.ContainerImage{{Names: []string{"new:1"}}}
	ready := []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	for name, tc := range map[string]struct {
		replaced bool // a commit has changed the Pod's spec
		node     corev1.NodeStatus
		pod      []corev1.PodCondition
		stops    bool
	}{
		"without the image": {
			replaced: true,
			node:     corev1.NodeStatus{Conditions: prepulls},
			pod:      ready,
			stops:    false,
		},
		"with the image": {
			replaced: true,
			node:     corev1.NodeStatus{Conditions: prepulls, Images: newImage},
			pod:      ready,
			stops:    true,
		},
		"the node cannot prepull": {
			replaced: true,
			pod:      ready,
			stops:    true,
		},
		"the Pod is not healthy": {
			replaced: true,
			node:     corev1.NodeStatus{Conditions: prepulls},
			stops:    true,
		},
		"its spec has not changed": {
			node:  corev1.NodeStatus{Conditions: prepulls, Images: newImage},
			pod:   ready,
			stops: false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			pod := &corev1.Pod{
				ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "p"},
				Spec:       corev1.PodSpec{NodeName: "n1"},
				Status:     corev1.PodStatus{Phase: corev1.PodRunning, Conditions: tc.pod},
			}
			if tc.replaced {
				pod.Annotations = map[string]string{object.ReplaceAnnotation: "new:1"}
			}
			s := statetest.New(t, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}, Status: tc.node}, pod)
			statetest.Update(t, s, func(tx *state.Txn) {
				if _, err := replacePod(tx, state.KeyOf(pod), time.Unix(1000, 0)); err != nil {
					t.Error(err)
				}
			})
			after, ok := state.Get[*corev1.Pod](s.View(), state.KeyOf(pod))
			if stops := !ok || after.DeletionTimestamp != nil; stops != tc.stops {
				t.Errorf("the Pod stops: %t, want %t", stops, tc.stops)
			}
		})
	}
}

func TestDeclaredPodGetsNewImagesInPlace(t *testing.T) {
	for present, want := range map[string]string{"old:1": "old:1", "new:1": "new:1"} {
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
		node.Status.Conditions = []corev1.NodeCondition{{Type: object.PullCondition, Status: corev1.ConditionTrue}}
		node.Status.Images = []corev1.ContainerImage{{Names: []string{present}}}
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "p"}}
		pod.Annotations = map[string]string{object.ReplaceAnnotation: "new:1"}
		pod.Spec = corev1.PodSpec{NodeName: "n1", Containers: []corev1.Container{{Name: "c", Image: "old:1"}}}
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
		podspec.NewImagesRecord.Set(pod, podspec.Images{"c": {Name: "new:1"}})
		s := statetest.New(t, node, pod)
		statetest.Update(t, s, func(tx *state.Txn) {
			if _, err := replacePod(tx, state.KeyOf(pod), time.Unix(1000, 0)); err != nil {
				t.Error(err)
			}
		})
		after, _ := state.Get[*corev1.Pod](s.View(), state.KeyOf(pod))
		done := len(after.Annotations) == 0
		if after.DeletionTimestamp != nil || after.Spec.Containers[0].Image != want || done != (want == "new:1") {
			t.Errorf("with %s on the node, the Pod is %+v", present, after)
		}
	}
}
