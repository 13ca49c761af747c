package controllers_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const drainN1 = `{apiVersion: v1, kind: Node, metadata: {name: n1}, spec: {taints: [{key: repair, effect: NoExecute}]}}`

func cordon(node string) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: Node, metadata: {name: %s}, spec: {unschedulable: true}}`, node)
}

// namedWorkload returns a workload with one Pod, whose image is NAME:1.
func namedWorkload(kind, name string) string {
	return strings.ReplaceAll(webManifest(kind, "web:1", ""), "web", name)
}

// newDrainRepo returns a repo whose Pods all run on n1. The nodes n2 and n3 are empty, and have no image.
func newDrainRepo(t *testing.T, manifests ...string) *repo {
	r := newVolumeRepo(t, object.ClusterSpec{})
	statetest.Put(t, r.store, nodeThatIsReady("n3"))
	for _, name := range []string{"n1", "n2", "n3"} {
		r.setNodeStatus(name, func(s *corev1.NodeStatus) {
			s.Conditions = append(s.Conditions, corev1.NodeCondition{Type: object.PullCondition, Status: "True"})
			s.Allocatable = corev1.ResourceList{
				corev1.ResourcePods:   resource.MustParse("9"),
				corev1.ResourceCPU:    resource.MustParse("1"),
				corev1.ResourceMemory: resource.MustParse("2Gi"),
			}
		})
	}
	r.commit(append(manifests, cordon("n2"), cordon("n3"))...)
	return r
}

func (r *repo) node(name string) *corev1.Node {
	node, _ := state.Get[*corev1.Node](r.store.View(), state.Key{Name: name})
	return node
}

func (r *repo) mustPull(node string, images ...string) {
	r.t.Helper()
	if got := object.WantedImages(r.node(node)); !slices.Equal(got, images) {
		r.t.Fatalf("%s is asked to pull %q, want %q", node, got, images)
	}
}

func (r *repo) finishPull(node, image string) {
	r.setNodeStatus(node, func(s *corev1.NodeStatus) {
		s.Images = append(s.Images, corev1.ContainerImage{Names: []string{image}})
	})
}

func (r *repo) mustExpectNoPods() {
	r.t.Helper()
	for node := range state.List[*corev1.Node](r.store.View(), "") {
		if expected := node.Annotations[object.ExpectedPodsRecord.Key]; expected != "" {
			r.t.Errorf("%s still expects %s", node.Name, expected)
		}
	}
}

func TestP6DrainKeepsPodUntilItsImageIsOnTheNextNode(t *testing.T) {
	for _, kind := range []string{"Deployment", "StatefulSet"} {
		synctest.Test(t, func(t *testing.T) {
			a, b := namedWorkload(kind, "a"), namedWorkload(kind, "b")
			r := newDrainRepo(t, a, b)
			r.commit(a, b, drainN1)
			r.mustHavePhase(object.RevisionActive, "keeps running, because image a:1 is not yet on node n2")
			for range 20 { // requests would have expired by now
				r.sleep(time.Minute)
				r.mustPull("n2", "a:1")
				r.mustPull("n3", "b:1")
			}
			r.mustRunOn("a:1", "n1")
			r.mustHavePhase(object.RevisionFailed, "is not yet on node")

			r.finishPull("n3", "b:1")
			r.mustRunOn("b:1", "n3") // the scheduler alone would choose n2
			r.mustRunOn("a:1", "n1")
			r.finishPull("n2", "a:1")
			r.mustRunOn("a:1", "n2")
			r.mustHavePhase(object.RevisionConverged)
			r.mustExpectNoPods()
		})
	}
}

func TestDrainKeepsPullingOnOneNodeWhileOtherPodsStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := namedWorkload("Deployment", "a")
		r := newDrainRepo(t, a)
		r.commit(a, drainN1)
		r.commit(a, drainN1, namedWorkload("Deployment", "b"))
		r.sleep(2 * time.Minute)
		r.mustRunOn("b:1", "n2")
		r.mustPull("n2", "a:1")
		r.mustPull("n3")
	})
}

func TestP16CommitEndsTheWaitOfADrainForAnImage(t *testing.T) {
	a := namedWorkload("Deployment", "a")
	t.Run("cordon the node that cannot pull", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := newDrainRepo(t, a)
			r.finishPull("n3", "a:1")
			r.commit(a, drainN1)
			r.mustRunOn("a:1", "n1")
			r.commit(a, drainN1, cordon("n2"))
			r.mustRunOn("a:1", "n3")
			r.mustPull("n2")
		})
	})
	t.Run("revert the drain", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := newDrainRepo(t, a)
			r.commit(a, drainN1)
			r.commit(a)
			r.mustHavePhase(object.RevisionConverged)
			r.sleep(6 * time.Minute)
			r.mustPull("n2")
			r.mustRunOn("a:1", "n1")
		})
	})
}

func TestDrainDoesNotWaitForAPodThatIsNotReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := namedWorkload("Deployment", "broken")
		r := newDrainRepo(t, broken)
		r.commit(broken, drainN1)
		r.mustRunOn("broken:1", "n2")
	})
}

func TestNodeStopsExpectingASuccessorThatNeverComes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := namedWorkload("StatefulSet", "a")
		r := newDrainRepo(t, a)
		r.frozen = true // the successor has to wait until the Pod has stopped
		r.commit(a, drainN1)
		r.finishPull("n2", "a:1")
		if r.node("n2").Annotations[object.ExpectedPodsRecord.Key] == "" {
			t.Fatal("n2 does not expect the successor")
		}
		r.sleep(6 * time.Minute)
		r.mustExpectNoPods()
	})
}

func TestDrainChargesABudgetOnlyForThePodsThatItEvicts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const budget = `{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: all, namespace: default},
spec: {minAvailable: 1, selector: {}}}`
		a, b := namedWorkload("Deployment", "a"), namedWorkload("Deployment", "b")
		r := newDrainRepo(t, a, b, budget)
		r.finishPull("n3", "b:1")
		r.commit(a, b, budget, drainN1)
		r.mustRunOn("a:1", "n1")
		r.mustRunOn("b:1", "n3")
	})
}

func TestP6DrainDuringARolloutWaitsForTheNewImage(t *testing.T) {
	for _, old := range []string{
		strings.Replace(namedWorkload("Deployment", "a"), "spec: {", "spec: {strategy: {type: Recreate}, ", 1),
		strings.Replace(namedWorkload("StatefulSet", "a"), "spec: {", "spec: {updateStrategy: {type: OnDelete}, ", 1),
		namedWorkload("StatefulSet", "a"),
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newDrainRepo(t, old)
			r.finishPull("n2", "a:1")
			r.commit(strings.Replace(old, "a:1", "a:2", 1), drainN1)
			r.mustRunOn("a:1", "n1")
			r.mustPull("n2", "a:2")
			r.finishPull("n2", "a:2")
			r.mustRunOn("a:2", "n2")
		})
	}
}

func TestP6DrainWaitsForAnImageThatIsNeverPulled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := strings.Replace(namedWorkload("Deployment", "a"), "name: main", "name: main, imagePullPolicy: Never", 1)
		r := newDrainRepo(t, a)
		r.commit(a, drainN1)
		r.mustHavePhase(object.RevisionActive, "image a:1 is not yet on node n2")
		r.mustPull("n2")
		r.finishPull("n2", "a:1")
		r.mustRunOn("a:1", "n2")
	})
}

func TestP6DrainWaitsForThePodThatFollowsAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const affinity = `affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution:
[{topologyKey: name, labelSelector: {matchLabels: {app: z}}}]}}, containers:`
		a := strings.Replace(namedWorkload("Deployment", "a"), "containers:", affinity, 1)
		z := namedWorkload("Deployment", "z")
		r := newDrainRepo(t, a, z)
		r.commit(a, z, drainN1)
		r.mustRunOn("a:1", "n1")
		r.mustPull("n2", "a:1", "z:1")
	})
}

func TestP6DrainGoesOnWaitingWhileANodeIsDown(t *testing.T) {
	for _, node := range []string{"n1", "n2"} {
		synctest.Test(t, func(t *testing.T) {
			a := namedWorkload("Deployment", "a")
			r := newDrainRepo(t, a)
			r.commit(a, drainN1, cordon("n3"))
			before := r.running("a:1")
			r.setNodeStatus(node, func(s *corev1.NodeStatus) { s.Conditions[0].Status = corev1.ConditionFalse })
			if node == "n1" {
				before.Status.Conditions = nil
				statetest.Update(t, r.store, func(tx *state.Txn) { tx.SetStatus(before) })
			}
			r.sleep(time.Minute)
			if r.running("a:1").UID != before.UID {
				t.Errorf("the Pod was replaced while %s was down", node)
			}
		})
	}
}

// After a rebuild, a Pod is adopted before its claim is bound again.
func TestP6DrainWaitsUntilAClaimIsBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newDrainRepo(t)
		adopted := &corev1.Pod{}
		adopted.Namespace, adopted.Name = "default", "db"
		adopted.Spec = corev1.PodSpec{
			NodeName:   "n1",
			Containers: []corev1.Container{{Name: "main", Image: "db:1"}},
			Volumes:    []corev1.Volume{{Name: "data"}},
		}
		adopted.Spec.Volumes[0].PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}
		adopted.Status.Phase = corev1.PodPending
		statetest.Put(t, r.store, adopted)
		r.run()
		r.finishPull("n2", "db:1")
		r.commit(drainN1)
		r.mustRunOn("db:1", "n1")
	})
}

func TestP6DrainWaitsForAPodWithAnEphemeralVolume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const volume = `volumes: [{name: v, ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce],
resources: {requests: {storage: 1Mi}}}}}}], containers:`
		a := strings.Replace(namedWorkload("Deployment", "a"), "containers:", volume, 1)
		r := newDrainRepo(t, a)
		r.commit(a, drainN1)
		r.mustRunOn("a:1", "n1")
		r.finishPull("n2", "a:1")
		r.mustRunOn("a:1", "n2")
	})
}

// withPodSpec adds entries of a YAML flow mapping to the Pod spec of a namedWorkload.
func withPodSpec(workload, entries string) string {
	return strings.Replace(workload, "spec: {containers:", "spec: {"+entries+", containers:", 1)
}

const toleratesForAMinute = "tolerations: [{key: repair, effect: NoExecute, tolerationSeconds: 60}]"

func TestP15PodWithTolerationSecondsLeavesADrainedNode(t *testing.T) {
	const prefersN1 = `affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100,
preference: {matchFields: [{key: metadata.name, operator: In, values: [n1]}]}}]}}`
	synctest.Test(t, func(t *testing.T) {
		a := withPodSpec(namedWorkload("Deployment", "a"), toleratesForAMinute+", "+prefersN1)
		r := newDrainRepo(t, a)
		r.commit(a, drainN1)
		r.sleep(2 * time.Minute)
		r.mustHavePhase(object.RevisionActive, "image a:1 is not yet on node n2")
		r.finishPull("n2", "a:1")
		r.mustRunOn("a:1", "n2")
		r.mustHavePhase(object.RevisionConverged)
	})
}

func TestP15RevisionNamesPodsThatReturnToADrainedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := withPodSpec(namedWorkload("Deployment", "a"), toleratesForAMinute)
		r := newDrainRepo(t, a)
		r.finishPull("n1", "a:1")
		r.commit(a, drainN1, cordon("n2"), cordon("n3"))
		r.sleep(90 * time.Second)
		r.mustRunOn("a:1", "n1")
		r.mustHavePhase(object.RevisionConverged, "on a drained node, and evicted again", "default/a")
	})
}
