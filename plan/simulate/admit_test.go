package simulate_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
)

// sandboxNodes returns a cluster in which only n2 has the runtime runsc.
func sandboxNodes() []object.Object {
	objects := nodes("n1", "n2")
	for _, obj := range objects[:2] {
		obj.(*corev1.Node).Status.Allocatable[corev1.ResourceCPU] = resource.MustParse("8")
	}
	objects[1].SetLabels(map[string]string{podspec.RuntimeLabel("runsc"): "true"})
	return objects
}

// sandboxed returns a Deployment, a StatefulSet and a Pod, with classes and a LimitRange that apply to them.
func sandboxed(image string) []string {
	in := func(class, manifest string) string {
		return strings.Replace(manifest, "{containers:", "{runtimeClassName: "+class+", containers:", 1)
	}
	return []string{
		"{apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: light}, handler: runsc}",
		"{apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: heavy}, handler: runsc, " +
			"overhead: {podFixed: {cpu: 1}}}",
		"{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: p}, value: 7, globalDefault: true}",
		"{apiVersion: v1, kind: LimitRange, metadata: {name: l, namespace: default}, " +
			"spec: {limits: [{type: Container, defaultRequest: {cpu: 250m}}]}}",
		in("heavy", stateful("db", "db:1", 1, 0)),
		in("heavy", strings.Replace(job, "job:1", image, 1)),
		in("light", deploy("web", "web:1", 1)),
	}
}

func TestPodsAreAdmittedAndScheduled(t *testing.T) {
	s := clusterWith(t, sandboxNodes(), sandboxed("job:1")...)
	applyAndConverge(t, s, sandboxed("job:2")...) // a controller creates the declared Pod again
	var got []string
	for pod := range state.List[*corev1.Pod](s.View(), "") {
		main := pod.Spec.Containers[0]
		got = append(got, fmt.Sprintf("%s on %s: class %s, cpu %s + %s",
			main.Image, pod.Spec.NodeName, pod.Spec.PriorityClassName,
			main.Resources.Requests.Cpu(), pod.Spec.Overhead.Cpu()))
	}
	want := []string{
		"db:1 on n2: class p, cpu 250m + 1",
		"job:2 on n2: class p, cpu 250m + 1",
		"web:1 on n2: class p, cpu 250m + 0",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("Pods (-want +got):\n%s", diff)
	}
}

func TestRebuildAdoptsAdmittedPods(t *testing.T) {
	lost := clusterWith(t, sandboxNodes(), sandboxed("job:1")...)
	reported := sandboxNodes()
	var want []string
	for pod := range state.List[*corev1.Pod](lost.View(), "") {
		pod = pod.DeepCopy()
		pod.OwnerReferences = nil
		reported = append(reported, pod)
		want = append(want, string(pod.UID))
	}
	rebuilt := clusterWith(t, reported, sandboxed("job:1")...)
	var got []string
	for pod := range state.List[*corev1.Pod](rebuilt.View(), "") {
		got = append(got, string(pod.UID))
	}
	if len(want) != 3 || !slices.Equal(want, got) {
		t.Errorf("Pods = %v, want the three that ran before: %v", got, want)
	}
}
