package netpolicy

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/netpolicy/suite"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// edit is a change of an object. old or now is nil if the object did not exist before or after.
type edit struct{ old, now object.Object }

// affectedPolicies passes edits to an index in the most difficult order, Pods first and policies last.
func affectedPolicies(x *Index, edits []edit) (keys []state.Key) {
	for _, e := range edits {
		keys = append(keys, notifyIndex(e, x.PodChanged)...)
	}
	for _, e := range edits {
		keys = append(keys, notifyIndex(e, x.NamespaceChanged)...)
	}
	for _, e := range edits {
		keys = append(keys, notifyIndex(e, x.PolicyChanged)...)
	}
	return keys
}

func notifyIndex[T object.Object](e edit, ask func(old, now T) []state.Key) []state.Key {
	old, was := e.old.(T)
	now, is := e.now.(T)
	if !was && !is {
		return nil
	}
	return ask(old, now)
}

func resolveAll(r state.Reader) map[state.Key]nodeproto.Policy {
	all := map[state.Key]nodeproto.Policy{}
	for p := range state.List[*networkingv1.NetworkPolicy](r, "") {
		all[state.KeyOf(p)] = Resolve(r, p)
	}
	return all
}

// After random changes, several at a time, resolving only the policies that the index names must give the same result
// as resolving all.
func TestIndexFindsAllAffectedPolicies(t *testing.T) {
	cases := suite.Cases()
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		s := statetest.New(t, objectsOf(cases[random.IntN(len(cases))])...)
		x := NewIndex(s.View())
		resolved := resolveAll(s.View())
		for range 60 {
			var edits []edit
			for range 1 + random.IntN(3) {
				edits = append(edits, randomEdit(t, s, random, cases))
			}
			view := s.View()
			for _, key := range affectedPolicies(x, edits) {
				delete(resolved, key)
				if p, ok := state.Get[*networkingv1.NetworkPolicy](view, key); ok {
					resolved[key] = Resolve(view, p)
				}
			}
			if diff := cmp.Diff(resolveAll(view), resolved); diff != "" {
				t.Fatalf("seed %d: -want +got:\n%s", seed, diff)
			}
		}
	}
}

// randomEdit creates, removes or changes an object of one of the cases.
func randomEdit(t *testing.T, s *state.Store, random *rand.Rand, cases []suite.Cluster) edit {
	t.Helper()
	objects := objectsOf(cases[random.IntN(len(cases))])
	wanted := objects[random.IntN(len(objects))].DeepCopyObject().(object.Object)
	kind := object.KindOf(wanted)
	key := state.KeyOf(wanted)
	old, _ := state.GetKind(s.View(), kind, key)
	statetest.Update(t, s, func(tx *state.Txn) {
		live, exists := state.GetKind(tx, kind, key)
		if !exists {
			tx.Create(wanted)
			return
		}
		wanted.SetUID(live.GetUID())
		wanted.SetResourceVersion(live.GetResourceVersion())
		pod, isPod := wanted.(*corev1.Pod)
		switch what := random.IntN(4); {
		case what == 0:
			tx.Delete(live)
		case what < 3 && isPod:
			pod.Status = statuses[random.IntN(len(statuses))]
			tx.SetStatus(pod)
		default:
			tx.Update(wanted)
		}
	})
	now, _ := state.GetKind(s.View(), kind, key)
	return edit{old, now}
}

var statuses = []corev1.PodStatus{
	{Phase: corev1.PodPending},
	{Phase: corev1.PodRunning, PodIP: "10.244.7.30"},
	{
		Phase:      corev1.PodRunning,
		PodIP:      "10.244.7.31",
		PodIPs:     []corev1.PodIP{{IP: "10.244.7.31"}},
		Conditions: []corev1.PodCondition{{Type: corev1.PodReady}},
	},
	{Phase: corev1.PodFailed, PodIP: "10.244.7.30"},
}

// A change of a Namespace affects the policies that select it before or afterwards, sorted by their names.
func TestIndexTracksNamespaceLabels(t *testing.T) {
	c := suite.Case("three policies over all namespaces")
	x := NewIndex(statetest.New(t, objectsOf(c)...).View())
	z := c.Namespaces[2]
	renamed := z.DeepCopy()
	renamed.Labels = map[string]string{"ns": "y"}
	for _, tc := range []struct {
		what     string
		old, now *corev1.Namespace
		want     []state.Key
	}{
		{"from z to y", z, renamed, []state.Key{{Namespace: "y", Name: "p"}, {Namespace: "z", Name: "p"}}},
		{"y is gone", renamed, nil, []state.Key{{Namespace: "z", Name: "p"}}},
		{"z is new", nil, z, []state.Key{{Namespace: "y", Name: "p"}}},
	} {
		if diff := cmp.Diff(tc.want, x.NamespaceChanged(tc.old, tc.now)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.what, diff)
		}
	}
}

func TestIndexIgnoresIrrelevantChanges(t *testing.T) {
	c := suite.Case("three policies over all namespaces")
	x := NewIndex(statetest.New(t, objectsOf(c)...).View())
	ready := c.Pods[0].DeepCopy()
	ready.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	if keys := x.PodChanged(c.Pods[0], ready); len(keys) > 0 {
		t.Errorf("readiness affects %v", keys)
	}
	annotated := c.Namespaces[2].DeepCopy()
	annotated.Annotations = map[string]string{"a": "b"}
	if keys := x.NamespaceChanged(c.Namespaces[2], annotated); len(keys) > 0 {
		t.Errorf("an annotation affects %v", keys)
	}
	if diff := cmp.Diff([]state.Key{{Namespace: "x", Name: "p"}}, x.PodChanged(c.Pods[0], nil)); diff != "" {
		t.Errorf("a Pod of x is gone: %s", diff)
	}
}

// BenchmarkPodChange adds a Pod to 2 000 Pods in 20 Namespaces with 200 policies. Half of the policies select
// Namespaces.
func BenchmarkPodChange(b *testing.B) {
	var objects []object.Object
	var first *corev1.Pod
	meta := func(namespace, name, key string, value int) metav1.ObjectMeta {
		return metav1.ObjectMeta{
			Namespace: namespace,
			Name:      name,
			Labels:    map[string]string{key: fmt.Sprint(value)},
		}
	}
	for n := range 20 {
		namespace := fmt.Sprintf("ns-%d", n)
		objects = append(objects, &corev1.Namespace{ObjectMeta: meta("", namespace, "n", n)})
		for i := range 100 {
			pod := &corev1.Pod{ObjectMeta: meta(namespace, fmt.Sprint(i), "app", i%10)}
			pod.Status.PodIP = fmt.Sprintf("10.244.%d.%d", n, i+2)
			objects = append(objects, pod)
			first = pod
		}
		for i := range 10 {
			p := &networkingv1.NetworkPolicy{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: fmt.Sprint(i)}}
			p.Spec.PodSelector.MatchLabels = map[string]string{"app": fmt.Sprint(i)}
			peer := networkingv1.NetworkPolicyPeer{PodSelector: &p.Spec.PodSelector}
			if i%2 == 0 {
				peer.NamespaceSelector = &metav1.LabelSelector{MatchLabels: map[string]string{"n": fmt.Sprint(i)}}
			}
			p.Spec.Ingress = []networkingv1.NetworkPolicyIngressRule{{From: []networkingv1.NetworkPolicyPeer{peer}}}
			objects = append(objects, p)
		}
	}
	view := statetest.New(b, objects...).View()
	x := NewIndex(view)
	b.ReportAllocs()
	for b.Loop() {
		for _, key := range x.PodChanged(nil, first) {
			p, _ := state.Get[*networkingv1.NetworkPolicy](view, key)
			Resolve(view, p)
		}
	}
}
