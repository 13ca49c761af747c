package plan_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// podWith returns the files of the Pod shop/job with an image and further fields of its spec.
func podWith(image, fields string) tree {
	manifest := strings.NewReplacer("job:1", image, "Seconds: 5", "Seconds: 5, "+fields).Replace(podShop)
	return tree{{"ns.yaml", namespaceShop}, {"pod.yaml", manifest}}
}

// boundPod returns a store in which the Pod of the files is on a node with the features.
func boundPod(t *testing.T, files tree, features ...string) *state.Store {
	s := atLevel(t, object.Level)
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
	node.Status.DeclaredFeatures = features
	statetest.Put(t, s, node)
	activate(t, s, files, commitA)
	statetest.Update(t, s, func(tx *state.Txn) {
		pod := livePod(s).DeepCopy()
		pod.Spec.NodeName = "n1"
		tx.Update(pod)
	})
	return s
}

func livePod(s *state.Store) *corev1.Pod {
	pod, _ := state.Get[*corev1.Pod](s.View(), jobKey)
	return pod
}

func TestInPlaceUpdateFollowsKubernetesRules(t *testing.T) {
	const one, two = "tolerations: [{key: a, operator: Exists}]", "tolerations: [{key: b}, {key: a, operator: Exists}]"
	const deadline, never = "activeDeadlineSeconds: ", "restartPolicy: Never"
	for name, tc := range map[string]struct {
		before, after tree
		want          plan.Action
	}{
		"an image":                 {podWith("job:1", ""), podWith("job:2", ""), plan.Update},
		"its default pull policy":  {podWith("job:1", ""), podWith("job:latest", ""), plan.Update},
		"an image that runs once":  {podWith("job:1", never), podWith("job:2", never), plan.Replace},
		"an image and another":     {podWith("job:1", ""), podWith("job:2", "hostname: h"), plan.Replace},
		"one more toleration":      {podWith("job:1", one), podWith("job:1", two), plan.Update},
		"one toleration less":      {podWith("job:1", two), podWith("job:1", one), plan.Replace},
		"a deadline":               {podWith("job:1", never), podWith("job:1", never+", "+deadline+"9"), plan.Update},
		"an earlier deadline":      {podWith("job:1", deadline+"9"), podWith("job:1", deadline+"5"), plan.Update},
		"a later deadline":         {podWith("job:1", deadline+"5"), podWith("job:1", deadline+"9"), plan.Replace},
		"no deadline any more":     {podWith("job:1", deadline+"5"), podWith("job:1", ""), plan.Replace},
		"everything that can vary": {podWith("job:1", ""), podWith("job:2", one+", "+deadline+"5"), plan.Update},
	} {
		t.Run(name, func(t *testing.T) {
			s := boundPod(t, tc.before, podspec.InPlaceImages)
			if p := activate(t, s, tc.after, commitB); p.Changes[0].Action != tc.want || plan.Describe(p)[0].Resized {
				t.Errorf("steps = %v, want %s and no resize", steps(p), tc.want)
			}
		})
	}
}

func TestInPlaceUpdateListsRestartedContainers(t *testing.T) {
	p := activate(t, boundPod(t, podWith("job:1", ""), podspec.InPlaceImages), podWith("job:2", ""), commitB)
	if got := plan.Describe(p)[0].Remark(); got != "changed in place, restarts job" {
		t.Errorf("the plan says %q", got)
	}
}

func TestImageChangeReplacesPodOnOlderAgent(t *testing.T) {
	p := activate(t, boundPod(t, podWith("job:1", "")), podWith("job:2", ""), commitB)
	if p.Changes[0].Action != plan.Replace {
		t.Errorf("steps = %v", steps(p))
	}
}

func TestP6PodKeepsImageUntilNewOneIsPulled(t *testing.T) {
	s := boundPod(t, podWith("job:1", ""), podspec.InPlaceImages)
	activate(t, s, podWith("job:2", "activeDeadlineSeconds: 9"), commitB)
	pod := livePod(s)
	pulled, _ := object.ReplacementImages(pod)
	if pod.Spec.Containers[0].Image != "job:1" || pod.Spec.ActiveDeadlineSeconds == nil ||
		strings.Join(pulled, ",") != "job:2" || podspec.NewImagesRecord.OrZero(pod)["job"].Name != "job:2" {
		t.Fatalf("the Pod is %+v", pod)
	}
	activate(t, s, podWith("job:1", "activeDeadlineSeconds: 9"), commitA)
	if pod := livePod(s); len(pod.Annotations) > 0 {
		t.Errorf("annotations after the revert: %v", pod.Annotations)
	}
}

// The second commit waits for an image that does not exist, and the third corrects only that.
func TestPendingReplacementSurvivesNextCommit(t *testing.T) {
	s := boundPod(t, podWith("job:1", ""), podspec.InPlaceImages)
	activate(t, s, podWith("typo:2", "hostname: h"), commitB)
	activate(t, s, podWith("job:2", "hostname: h"), commitB)
	if _, replaced := object.ReplacementImages(livePod(s)); !replaced || podspec.NewImagesRecord.Has(livePod(s)) {
		t.Errorf("the Pod would never get its hostname: %v", livePod(s).Annotations)
	}
}

// A node reports a Pod as recorded in its sandbox's labels, without later in-place changes.
func TestRebuildKeepsPodUpdatedInPlace(t *testing.T) {
	reported := livePod(boundPod(t, podWith("job:1", ""))).DeepCopy()
	s := atLevel(t, object.Level)
	statetest.Put(t, s, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}, reported)
	activate(t, s, podWith("job:1", "activeDeadlineSeconds: 9, tolerations: [{operator: Exists}]"), commitB)
	if pod := livePod(s); pod.UID != reported.UID || len(pod.Annotations) > 0 || len(pod.Spec.Tolerations) != 1 {
		t.Errorf("the Pod is %+v", pod)
	}
}
