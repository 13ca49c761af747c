package plan_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/conceal"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestP11PodThatAwaitsReplacementConfirmsNoGuess(t *testing.T) {
	pod := func(fields string) tree {
		text := strings.Replace(podShop, `"job:1"}]`, `"job:1", `+fields+"}], nodeName: n1", 1)
		return tree{{"ns.yaml", namespaceShop}, {"pod.yaml", text}}
	}
	for _, active := range []string{"args: [x]", "tty: true", "args: [guess], tty: true"} {
		var reports []effect.Report
		for _, value := range []string{"guess", "other"} {
			s, node := currentStore(t), &corev1.Node{}
			node.Name = "n1"
			statetest.Update(t, s, func(tx *state.Txn) { tx.Create(node) })
			activateDecrypted(t, s, pod("args: [ENC a "+value+"]"))
			activateDecrypted(t, s, pod(active))
			reports = append(reports, planKeyless(t, s, pod("args: [guess]")))
		}
		if diff := cmp.Diff(reports[0], reports[1]); diff != "" || reports[0].Counts.Replaced != 1 {
			t.Errorf("%s: %+v (-right guess +wrong guess):\n%s", active, reports[0].Counts, diff)
		}
	}
}

func TestP11PodWithFormerlyEncryptedImageHidesIt(t *testing.T) {
	s := boundPod(t, podWith("job:1", "nodeName: n1"), podspec.InPlaceImages)
	activateDecrypted(t, s, podWith("ENC a job:1", "nodeName: n1"))
	for _, image := range []string{"job:2", "job:3"} {
		activateDecrypted(t, s, podWith(image, "nodeName: n1"))
		if got := toJSON(planKeyless(t, s, podWith("job:4", "nodeName: n1"))); strings.Contains(got, "job:1") {
			t.Errorf("plan after %s: %s", image, got)
		}
	}
}

func TestP11PodHidesEncryptedImageThatItWaitsFor(t *testing.T) {
	s := boundPod(t, podWith("job:1", "nodeName: n1"), podspec.InPlaceImages)
	activateDecrypted(t, s, podWith("ENC a hunter2", "nodeName: n1"))
	if got := toJSON(planKeyless(t, s, podWith("job:2", "nodeName: n1"))); strings.Contains(got, "hunter2") {
		t.Errorf("plan: %s", got)
	}
}

// An earlier release created ReplicaSets and Pods without a record of their encrypted fields.
func TestP11CopiesStayHiddenAfterTheirFieldIsGone(t *testing.T) {
	ownedBy := func(owner object.Object) metav1.ObjectMeta {
		ref := metav1.NewControllerRef(owner, object.KindOf(owner).GroupVersionKind)
		return metav1.ObjectMeta{
			Namespace:       "shop",
			Name:            "web",
			UID:             owner.GetUID() + "-child",
			OwnerReferences: []metav1.OwnerReference{*ref},
		}
	}
	for name, next := range map[string]tree{
		"moved":   withContainer("args: [x, ENC b hunter3]"),
		"removed": withContainer("tty: true"),
		"deleted": {{"ns.yaml", namespaceShop}},
	} {
		s, key := currentStore(t), state.Key{Namespace: "shop", Name: "web"}
		activateDecrypted(t, s, withContainer("args: [ENC a hunter2]"))
		web, _ := state.Get[*appsv1.Deployment](s.View(), key)
		set := &appsv1.ReplicaSet{ObjectMeta: ownedBy(web)}
		set.Spec.Template, set.Spec.Selector = web.Spec.Template, web.Spec.Selector
		pod := &corev1.Pod{ObjectMeta: ownedBy(set), Spec: web.Spec.Template.Spec}
		statetest.Put(t, s, set, pod)
		activateDecrypted(t, s, next)
		sources := conceal.Sources{View: s.View()}
		for _, kind := range []object.Kind{object.KindOf(set), object.KindOf(pod)} {
			stored, _ := state.GetKind(s.View(), kind, key)
			shown := toJSON(sources.Hide(kind, stored))
			if strings.Contains(shown, "hunter2") {
				t.Errorf("%s: %s", name, shown)
			}
		}
	}
}
