package podcontrol

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestImagesToPull(t *testing.T) {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
	node.Status.Images = []corev1.ContainerImage{
		{Names: []string{"docker.io/library/web:latest", "web@sha256:1"}},
		{Names: []string{"example.org:5000/db:1"}},
	}
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "p"}}
	pod.Spec.NodeName = "n1"
	pod.Spec.InitContainers = []corev1.Container{{Name: "init", Image: "setup:1"}}
	pod.Spec.Containers = []corev1.Container{{Name: "main", Image: "app:1"}, {Name: "waiting", Image: "side:1"}}
	pod.Status.InitContainerStatuses = []corev1.ContainerStatus{{Name: "init", ImageID: "sha256:2"}}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "main", ImageID: "sha256:3"}, {Name: "waiting"}}
	snap := statetest.New(t, node, pod).View()

	present := []string{"web", "library/web:latest", "web@sha256:1", "example.org:5000/db:1", "setup:1", "app:1"}
	absent := []string{"web:2", "example.org:5000/db", "side:1"}
	if got := ImagesToPull(snap, node, append(present, absent...)); got != nil {
		t.Errorf("absent %q, want none: the agent does not pull ahead", got)
	}
	node.Status.Conditions = []corev1.NodeCondition{{Type: object.PullCondition, Status: corev1.ConditionTrue}}
	if diff := cmp.Diff(absent, ImagesToPull(snap, node, append(present, absent...))); diff != "" {
		t.Errorf("absent (-want +got):\n%s", diff)
	}
}

func TestMissingImagesDoesNotBlameAnotherImagesFailure(t *testing.T) {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
	node.Status.Conditions = []corev1.NodeCondition{
		{Type: object.PullCondition, Status: corev1.ConditionFalse, Message: "pull image db:9: not found"},
		{Type: object.FailedPullsCondition, Status: corev1.ConditionTrue, Message: "db:9"},
	}
	snap := statetest.New(t, node).View()
	for image, want := range map[string]string{
		"db:9":  "image db:9 is not yet on node n1 (pull image db:9: not found)",
		"web:2": "image web:2 is not yet on node n1",
	} {
		if got := MissingImages(snap, map[string]bool{"n1": true}, []string{image}); got != want {
			t.Errorf("MissingImages(%s) = %q, want %q", image, got, want)
		}
	}
}
