package controllers_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/retention"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const (
	headlessStore = `{apiVersion: v1, kind: Service, metadata: {name: store, namespace: default},
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: store}}}`
	unrelated = "{apiVersion: v1, kind: ConfigMap, metadata: {name: unrelated, namespace: default}}"
)

func chain() []string {
	return []string{
		unrelated,
		headlessStore,
		dependent("Deployment", "store", "store:1", ""),
		dependent("DaemonSet", "api", "api:1", "Deployment/store"),
		dependent("Deployment", "front", "front:1", "DaemonSet/api"),
	}
}

// newRemovedChain returns a cluster whose node has yet to stop the Pods of a chain.
func newRemovedChain(t *testing.T) *repo {
	r := newRepo(t, object.ClusterSpec{})
	r.commit(chain()...)
	r.frozen = true
	r.commit(unrelated)
	return r
}

// stoppable returns the Pods that a node would stop now, and their images.
func (r *repo) stoppable() (pods []*corev1.Pod, images string) {
	var all []string
	for pod := range state.List[*corev1.Pod](r.store.View(), "") {
		if pod.DeletionTimestamp != nil && len(object.StopsAfter(pod)) == 0 {
			pods, all = append(pods, pod), append(all, pod.Spec.Containers[0].Image)
		}
	}
	slices.Sort(all)
	return pods, strings.Join(all, " ")
}

func (r *repo) countServices() int { return state.Len[*corev1.Service](r.store.View()) }

func TestRemovedWorkloadsStopInReverseOrder(t *testing.T) {
	r := newRemovedChain(t)
	var order []string
	for pods, images := r.stoppable(); len(pods) > 0; pods, images = r.stoppable() {
		r.mustHavePhase(object.RevisionActive, "is stopping")
		if r.countServices() != 1 {
			t.Errorf("the Service is gone before %s has stopped", images)
		}
		order = append(order, images)
		statetest.Update(t, r.store, func(tx *state.Txn) { tx.Delete(pods[0]) })
		r.run()
	}
	if diff := cmp.Diff([]string{"front:1", "api:1", "store:1"}, order); diff != "" {
		t.Errorf("order (-want +got):\n%s", diff)
	}
	r.mustHavePhase(object.RevisionConverged)
	if r.countServices() != 0 {
		t.Error("the Service outlives its Pods")
	}
}

// Compose may start the project right after `mainstay wait`, and needs the names and addresses of its containers.
func TestRemovedComposeServiceIsAwaitedUntilItsPodIsGone(t *testing.T) {
	for project, want := range map[string]string{"shop": object.RevisionActive, "": object.RevisionConverged} {
		r := newRepo(t, object.ClusterSpec{})
		r.commit(unrelated, dependent("Deployment", "front", "front:1", ""))
		r.frozen = true
		r.commit(unrelated)
		pods, _ := r.stoppable()
		stopped := pods[0].DeepCopy()
		stopped.Labels[object.ComposeProjectLabel], stopped.Status.Phase = project, corev1.PodSucceeded
		statetest.Update(t, r.store, func(tx *state.Txn) {
			tx.Update(stopped)
			tx.SetStatus(stopped)
		})
		r.advanceClock(time.Second)
		r.advanceClock(10 * time.Second)
		r.mustHavePhase(want)
	}
}

func TestP16OverduePodDelaysItsDependencyOnlyForAWhile(t *testing.T) {
	r := newRemovedChain(t)
	for _, want := range []string{"front:1", "api:1 front:1", "api:1 front:1 store:1"} {
		if _, got := r.stoppable(); got != want {
			t.Errorf("the node may stop %q, want %q", got, want)
		}
		r.advanceClock(time.Minute) // the grace period, and as much again
	}
}

func TestRemovalCanBeRevertedWhilePodsStop(t *testing.T) {
	r := newRemovedChain(t)
	r.commit(chain()...)
	r.frozen = false
	r.run()
	r.mustHavePhase(object.RevisionConverged)
	svc, ok := state.Get[*corev1.Service](r.store.View(), state.Key{Namespace: "default", Name: "store"})
	if !ok || retention.IsRetained(svc) {
		t.Errorf("the Service is %+v", svc)
	}
}

func TestRenamedDependencyOutlivesTheOldPodOfItsDependent(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{})
	r.commit(dependent("Deployment", "api", "api:1", ""), dependent("Deployment", "front", "front:1", "Deployment/api"))
	r.frozen = true
	r.commit(
		dependent("Deployment", "backend", "api:2", ""),
		dependent("Deployment", "front", "front:2", "Deployment/backend"),
	)
	for _, want := range []string{"front:1", "api:1"} {
		pods, images := r.stoppable()
		if images != want {
			t.Fatalf("the node would stop %q, want %q", images, want)
		}
		statetest.Update(t, r.store, func(tx *state.Txn) { tx.Delete(pods[0]) })
		r.run()
	}
	r.mustHavePhase(object.RevisionConverged)
}
