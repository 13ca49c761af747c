package plan_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

var jobKey = state.Key{Namespace: "shop", Name: "job"}

// storeWithBoundPod returns a store whose Pod shop/job is bound to a node.
func storeWithBoundPod(t *testing.T) *state.Store {
	s := statetest.New(t, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}})
	activate(t, s, tree{{"ns.yaml", namespaceShop}, {"pod.yaml", podShop}}, commitA)
	statetest.Update(t, s, func(tx *state.Txn) {
		pod, _ := state.Get[*corev1.Pod](tx, jobKey)
		pod = pod.DeepCopy()
		pod.Spec.NodeName = "n1"
		tx.Update(pod)
	})
	return s
}

// P6: the Pod is only marked. A controller stops it once the new image is on the node.
func TestPodRunsUntilReplacementCanStart(t *testing.T) {
	s := storeWithBoundPod(t)
	before, _ := state.Get[*corev1.Pod](s.View(), jobKey)
	files := tree{{"ns.yaml", namespaceShop}, {"pod.yaml", strings.Replace(podShop, "job:1", "job:2", 1)}}
	p := activate(t, s, files, commitB)
	if diff := cmp.Diff([]string{"replace Pod shop/job"}, steps(p)); diff != "" {
		t.Errorf("steps (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(plan.Counts{Replaced: 1, Untouched: 1}, p.Counts); diff != "" {
		t.Errorf("counts (-want +got):\n%s", diff)
	}
	change := plan.Describe(p)[0]
	want := []fielddiff.Change{{Path: "spec.containers[name=job].image", Old: `"job:1"`, New: `"job:2"`}}
	if diff := cmp.Diff(want, change.Fields); diff != "" {
		t.Errorf("fields (-want +got):\n%s", diff)
	}
	after, ok := state.Get[*corev1.Pod](s.View(), jobKey)
	if !ok || after.UID != before.UID || after.DeletionTimestamp != nil || after.Spec.Containers[0].Image != "job:1" {
		t.Fatalf("pod = %+v, want the running one unchanged", after)
	}
	if images, replaced := object.ReplacementImages(after); !replaced || !slices.Equal(images, []string{"job:2"}) {
		t.Errorf("marked for replacement = %v with the images %v, want true and job:2", replaced, images)
	}
	if again := activate(t, s, files, commitB); !again.Empty() {
		t.Errorf("steps of the same commit while the Pod waits = %v, want none", steps(again))
	}
}

func TestRevertCancelsReplacement(t *testing.T) {
	s := storeWithBoundPod(t)
	activate(t, s, tree{
		{"ns.yaml", namespaceShop},
		{"pod.yaml", strings.Replace(podShop, "job:1", "job:2", 1)},
	}, commitB)
	activate(t, s, tree{{"ns.yaml", namespaceShop}, {"pod.yaml", podShop}}, commitA)
	pod, _ := state.Get[*corev1.Pod](s.View(), jobKey)
	if _, replaced := object.ReplacementImages(pod); replaced || pod.DeletionTimestamp != nil {
		t.Errorf("Git declares the running Pod again, but it is still marked: %+v", pod.ObjectMeta)
	}
}

func TestPodSurvivesLabelChange(t *testing.T) {
	s := storeWithBoundPod(t)
	p := activate(t, s, tree{
		{"ns.yaml", namespaceShop},
		{"pod.yaml", strings.Replace(podShop, "name: job,", "name: job, labels: {a: b},", 1)},
	}, commitB)
	if diff := cmp.Diff([]string{"update Pod shop/job"}, steps(p)); diff != "" {
		t.Errorf("steps (-want +got):\n%s", diff)
	}
	pod, _ := state.Get[*corev1.Pod](s.View(), jobKey)
	if pod.DeletionTimestamp != nil || pod.Spec.NodeName != "n1" || pod.Labels["a"] != "b" {
		t.Errorf("pod = %+v, want it on n1 with the new label", pod)
	}
}

func TestPrunedPodTerminates(t *testing.T) {
	s := storeWithBoundPod(t)
	activate(t, s, tree{{"ns.yaml", namespaceShop}}, commitB)
	if pod, ok := state.Get[*corev1.Pod](s.View(), jobKey); !ok || pod.DeletionTimestamp == nil {
		t.Errorf("pod = %+v, want it to exist as terminating until its node has stopped it", pod)
	}
}

func TestUnboundPodIsDeletedImmediately(t *testing.T) {
	for name, then := range map[string]tree{
		"no longer declared": {{"ns.yaml", namespaceShop}},
		"with a new spec": {
			{"ns.yaml", namespaceShop},
			{"pod.yaml", strings.Replace(podShop, "job:1", "job:2", 1)},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := statetest.New(t)
			activate(t, s, tree{{"ns.yaml", namespaceShop}, {"pod.yaml", podShop}}, commitA)
			if pod, _ := state.Get[*corev1.Pod](s.View(), jobKey); pod.Status.Phase != corev1.PodPending {
				t.Errorf("phase of a new Pod = %q, want Pending", pod.Status.Phase)
			}
			activate(t, s, then, commitB)
			if _, ok := state.Get[*corev1.Pod](s.View(), jobKey); ok {
				t.Error("the Pod still exists")
			}
		})
	}
}

// A Pod that a rebuilt server has recovered from its node has no Source. It keeps running if the repository declares
// exactly this Pod. Otherwise it is replaced, even if the repository only removed something.
func TestAdoptedPodIsReplacedOnlyIfItDiffers(t *testing.T) {
	adopt := func(change func(*corev1.Pod)) *state.Store {
		pod := tree{{"pod.yaml", podShop}}.desired(t)[0].Object.(*corev1.Pod).DeepCopy()
		pod.Spec.NodeName = "n1"
		change(pod)
		return statetest.New(t, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}, pod)
	}
	for name, tc := range map[string]struct {
		change func(*corev1.Pod)
		want   string
	}{
		"the same":      {func(*corev1.Pod) {}, "record Pod shop/job"},
		"another image": {func(p *corev1.Pod) { p.Spec.Containers[0].Image = "job:0" }, "replace Pod shop/job"},
		"a variable that is no longer declared": {
			func(p *corev1.Pod) { p.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "A"}} },
			"replace Pod shop/job",
		},
		"a container that is no longer declared": {
			func(p *corev1.Pod) { p.Spec.Containers = append(p.Spec.Containers, corev1.Container{Name: "x"}) },
			"replace Pod shop/job",
		},
		"a field that is no longer declared": {
			func(p *corev1.Pod) { p.Spec.HostNetwork = true },
			"replace Pod shop/job",
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := activate(t, adopt(tc.change), tree{{"ns.yaml", namespaceShop}, {"pod.yaml", podShop}}, commitA)
			if got := steps(p); got[len(got)-1] != tc.want {
				t.Errorf("steps = %v, want %q last", got, tc.want)
			}
		})
	}
}
