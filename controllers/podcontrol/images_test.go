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
	present := []string{"web", "library/web:latest", "web@sha256:1", "web:1@sha256:1", "example.org:5000/db:1"}
	absent := []string{"web:2", "web:latest@sha256:2", "example.org:5000/db", "example.org:5000/db@sha256:1"}
	if got := ImagesToPull(node, append(present, absent...)); got != nil {
		t.Errorf("absent %q, want none: the agent does not pull ahead", got)
	}
	node.Status.Conditions = []corev1.NodeCondition{{Type: object.PullCondition, Status: corev1.ConditionTrue}}
	if diff := cmp.Diff(absent, ImagesToPull(node, append(present, absent...))); diff != "" {
		t.Errorf("absent (-want +got):\n%s", diff)
	}
}

func TestP14MissingImagesDoesNotQuoteAnotherImagesFailure(t *testing.T) {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
	const errors = "pull image db:9: not found; pull image mail:1: denied; log in; and 1 more"
	node.Status.Conditions = []corev1.NodeCondition{
		{Type: object.PullCondition, Status: corev1.ConditionFalse, Message: errors},
		{Type: object.FailedPullsCondition, Status: corev1.ConditionTrue, Message: "db:9,mail:1,shop:3"},
	}
	snap := statetest.New(t, node).View()
	for image, want := range map[string]string{
		"db:9":   "image db:9 is not yet on node n1 (pull image db:9: not found)",
		"mail:1": "image mail:1 is not yet on node n1 (pull image mail:1: denied; log in)",
		"shop:3": "image shop:3 is not yet on node n1 (the pull has failed)",
		"web:2":  "image web:2 is not yet on node n1",
	} {
		if got := MissingImages(snap, map[string]bool{"n1": true}, []string{image}); got != want {
			t.Errorf("MissingImages(%s) = %q, want %q", image, got, want)
		}
	}
}
