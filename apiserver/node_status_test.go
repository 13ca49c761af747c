package apiserver_test

import (
	"maps"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
)

func TestNodeHasRuntimeLabelsAndDeclaredResources(t *testing.T) {
	declared := &corev1.Node{}
	declared.Name = "n1"
	declared.Annotations = map[string]string{podspec.ResourcesAnnotation: "example.com/dongle=4"}
	s := serve(t, apiserver.Config{}, cluster("home", ""), declared)
	check := func(err error, runtime string) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		node, _ := state.Get[*corev1.Node](s.store.View(), state.Key{Name: "n1"})
		want := []string{"kubernetes.io/hostname", podspec.RuntimeLabel(runtime)}
		if got := slices.Sorted(maps.Keys(node.Labels)); !slices.Equal(got, want) {
			t.Errorf("labels = %v, want %v", got, want)
		}
		if dongles := node.Status.Allocatable["example.com/dongle"]; dongles.Value() != 4 {
			t.Errorf("allocatable = %v, want four dongles", node.Status.Allocatable)
		}
	}
	r := registration("n1")
	status := &r.Node.Status
	status.Capacity = corev1.ResourceList{"cpu": resource.MustParse("2")}
	status.RuntimeHandlers = []corev1.NodeRuntimeHandler{{Name: "io.containerd.runc.v2"}, {Name: "runsc"}}
	_, err := s.agent("n1").Register(t.Context(), r)
	check(err, "runsc")
	status.RuntimeHandlers[1].Name = "kata"
	check(s.agent("n1").Report(t.Context(), nodeproto.Report{Node: "n1", NodeStatus: status}), "kata")
	engineSilent := &corev1.NodeStatus{}
	check(s.agent("n1").Report(t.Context(), nodeproto.Report{Node: "n1", NodeStatus: engineSilent}), "kata")
}
