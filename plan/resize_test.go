package plan_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const sizedPod = `
apiVersion: v1
kind: Pod
metadata: {name: %s, namespace: default}
spec:
  restartPolicy: OnFailure
  containers:
  - name: db
    image: "db:1"
    resizePolicy: [{resourceName: memory, restartPolicy: RestartContainer}]
    resources: {requests: {cpu: "1"}, limits: {memory: 1Gi, ephemeral-storage: 5Gi}}
`

// twoPods declares the Pods a and b, with the given replacements in their manifests.
func twoPods(replace ...string) tree {
	text := strings.NewReplacer(replace...).Replace(sizedPod)
	return tree{{"a.yaml", fmt.Sprintf(text, "a")}, {"b.yaml", fmt.Sprintf(text, "b")}}
}

// storeWithFourCores returns a store with a node that has four cores.
func storeWithFourCores(t *testing.T) *state.Store {
	all := corev1.ResourceList{"cpu": resource.MustParse("4"), "memory": resource.MustParse("8Gi")}
	status := corev1.NodeStatus{Capacity: all, Allocatable: all}
	return statetest.New(t, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}, Status: status})
}

// runBoth declares twoPods and reports them as running on n1, with their status changed as given.
func runBoth(t *testing.T, s *state.Store, change func(*corev1.PodStatus)) {
	activate(t, s, twoPods(), commitA)
	for pod := range state.List[*corev1.Pod](s.View(), "") {
		pod = pod.DeepCopy()
		pod.Spec.NodeName = "n1"
		pod.Status.Phase = corev1.PodRunning
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{
			Name:      "db",
			State:     corev1.ContainerState{Running: &corev1.ContainerStateRunning{}},
			Resources: &pod.Spec.Containers[0].Resources,
		}}
		if change != nil {
			change(&pod.Status)
		}
		statetest.Update(t, s, func(tx *state.Txn) {
			tx.Update(pod)
			tx.SetStatus(pod)
		})
	}
}

func TestResizeOrReplace(t *testing.T) {
	const cpu, more = `cpu: "1"`, `cpu: "2"`
	for name, tc := range map[string]struct {
		replace []string
		status  func(*corev1.PodStatus)
		want    string
	}{
		"more cpu":          {replace: []string{cpu, more}, want: "resize resize"},
		"a new limit":       {replace: []string{"limits: {", `limits: {cpu: "9", `}, want: "resize resize"},
		"room for only one": {replace: []string{cpu, `cpu: "3"`}, want: "resize replace"},
		"another QoS class": {replace: []string{"limits: {", `limits: {cpu: "1", `}, want: "replace replace"},
		"another image":     {replace: []string{cpu, more, "db:1", "db:2"}, want: "replace replace"},
		"another resource":  {replace: []string{"5Gi", "6Gi"}, want: "replace replace"},
		"no restart":        {replace: []string{"1Gi", "2Gi"}, want: "replace replace"},
		"an old agent": {
			replace: []string{cpu, more},
			status:  func(s *corev1.PodStatus) { s.ContainerStatuses[0].Resources = nil },
			want:    "replace replace",
		},
		"a finished Pod": {
			replace: []string{cpu, more},
			status:  func(s *corev1.PodStatus) { s.Phase = corev1.PodFailed },
			want:    "replace replace",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := storeWithFourCores(t)
			runBoth(t, s, tc.status)
			var got []string
			for _, change := range plan.Describe(activate(t, s, twoPods(tc.replace...), commitB)) {
				if change.Resized {
					change.Action = "resize"
				}
				got = append(got, string(change.Action))
			}
			if diff := cmp.Diff(strings.Fields(tc.want), got); diff != "" {
				t.Errorf("actions (-want +got):\n%s", diff)
			}
		})
	}
}

func TestResizeKeepsPodAndWaitsForNode(t *testing.T) {
	s, key := storeWithFourCores(t), state.Key{Namespace: "default", Name: "a"}
	runBoth(t, s, nil)
	before, _ := state.Get[*corev1.Pod](s.View(), key)
	activate(t, s, twoPods(`cpu: "1"`, `cpu: "2"`), commitB)
	after, _ := state.Get[*corev1.Pod](s.View(), key)
	_, replaced := object.ReplacementImages(after)
	cores := after.Spec.Containers[0].Resources.Requests.Cpu().Value()
	if replaced || after.UID != before.UID || after.Generation != before.Generation+1 || cores != 2 {
		t.Errorf("the Pod is %+v, was %+v", after, before)
	}
	was, is := podspec.ResizeMessage(before), podspec.ResizeMessage(after)
	if was != "" || is != "container db is being resized" {
		t.Errorf("resizing = %q, was %q", is, was)
	}
}

func TestNodeOffersDeclaredExtendedResources(t *testing.T) {
	const node = "{apiVersion: v1, kind: Node, metadata: {name: n1, annotations: {mainstay.dev/resources: %q}}}"
	s := storeWithFourCores(t)
	for _, step := range []struct {
		offered string
		want    map[corev1.ResourceName]int64
	}{
		{"a.io/x=1, a.io/y=2", map[corev1.ResourceName]int64{"a.io/x": 1, "a.io/y": 2, "cpu": 4, "memory": 8 << 30}},
		{"a.io/y=3", map[corev1.ResourceName]int64{"a.io/y": 3, "cpu": 4, "memory": 8 << 30}},
		{"", map[corev1.ResourceName]int64{"cpu": 4, "memory": 8 << 30}},
	} {
		activate(t, s, tree{{"node.yaml", fmt.Sprintf(node, step.offered)}}, commitA)
		live, _ := state.Get[*corev1.Node](s.View(), state.Key{Name: "n1"})
		got := map[corev1.ResourceName]int64{}
		for name, amount := range live.Status.Allocatable {
			got[name] = amount.Value()
		}
		if diff := cmp.Diff(step.want, got); diff != "" {
			t.Errorf("allocatable with %q (-want +got):\n%s", step.offered, diff)
		}
	}
}
