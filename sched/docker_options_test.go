package sched

import (
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func withDockerOption(p *corev1.Pod) {
	p.Annotations = map[string]string{dockeropts.ContainerOptionKey("app", "init"): "true"}
}

func upgraded(n *corev1.Node) { n.Status.DeclaredFeatures = []string{dockeropts.FeatureDockerOptions} }

func TestDockerOptionsNeedANewAgent(t *testing.T) {
	nodes := cluster(aNode("a"), aNode("b", upgraded))
	testSelectNode(t, map[string]nodeCase{
		"any node": {have: nodes, pod: aPod("p", withDockerOption), want: "b"},
		"a daemon's Pod": {
			have: nodes,
			pod:  aPod("p", withDockerOption, onlyOn(nil, "a")),
			why:  failureReasons{reasonOldAgent: 1, reasonNodeAffinity: 1},
		},
	})
}

func TestBuiltImagesNeedANewAgent(t *testing.T) {
	copies := func(n *corev1.Node) { n.Status.DeclaredFeatures = []string{object.FeatureBuilds} }
	built := func(p *corev1.Pod) { p.Spec.InitContainers = []corev1.Container{{Image: object.BuiltImage("a", "1")}} }
	testSelectNode(t, map[string]nodeCase{
		"any node": {have: cluster(aNode("a"), aNode("b", copies)), pod: aPod("p", built), want: "b"},
	})
}

func TestPodWithDockerOptionsIsScheduledOnceTheAgentIsUpgraded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		current := &object.Cluster{Status: object.ClusterStatus{Level: object.Level}}
		current.Name = "c"
		s := startScheduler(t, current, aNode("a"), aPod("o"), aPod("p", withDockerOption), aPod("q"))
		waitIdle()
		if o, p, q := nodeOf(s, "o"), nodeOf(s, "p"), nodeOf(s, "q"); o != "a" || p != "" || q != "a" {
			t.Fatalf("nodes = %q, %q, %q", o, p, q)
		}
		statetest.Update(t, s, func(tx *state.Txn) {
			node, _ := state.Get[*corev1.Node](tx, state.Key{Name: "a"})
			node = node.DeepCopy()
			upgraded(node)
			tx.SetStatus(node)
		})
		waitIdle()
		if got := nodeOf(s, "p"); got != "a" {
			t.Errorf("node = %q, want a", got)
		}
	})
}

func TestLaterDockerOptionNeedsAnAgentThatKnowsIt(t *testing.T) {
	later := func(p *corev1.Pod) { p.Annotations = map[string]string{dockeropts.PodOptionKey("later"): "true"} }
	knowsIt := func(n *corev1.Node) { n.Status.DeclaredFeatures = []string{"DockerPodOption/later"} }
	testSelectNode(t, map[string]nodeCase{
		"one does": {have: cluster(aNode("a", upgraded), aNode("b", knowsIt)), pod: aPod("p", later), want: "b"},
		"none does": {
			have: cluster(aNode("a", upgraded)),
			pod:  aPod("p", later),
			why:  failureReasons{reasonOldAgent: 1},
		},
	})
	if classKey(aPod("p", later)) == classKey(aPod("p", withDockerOption)) {
		t.Error("Pods that need different features share a class")
	}
}
