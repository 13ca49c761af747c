package garbagecollector

import (
	"fmt"
	"slices"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestGCKeepsThreeFinishedReplicaSetPods(t *testing.T) {
	rs := replicaSet("web", 1)
	rs.UID = "rs"
	owner := metav1.NewControllerRef(rs, appsv1.SchemeGroupVersion.WithKind("ReplicaSet"))
	objects := []object.Object{rs}
	for i := range 7 {
		pod := &corev1.Pod{ObjectMeta: meta(fmt.Sprint("p", i))}
		pod.OwnerReferences = []metav1.OwnerReference{*owner}
		pod.CreationTimestamp = metav1.Date(2030, 1, 1, 0, 10-i, 0, 0, time.UTC) // p0 is the youngest
		pod.Status.Phase = corev1.PodFailed
		if i == 6 {
			pod.Status.Phase = corev1.PodRunning
		}
		objects = append(objects, pod)
	}
	store := statetest.New(t, objects...)
	settle(t, store, finishedPodGC[*appsv1.ReplicaSet]("garbage-finished"))
	var left []string
	for pod := range state.List[*corev1.Pod](store.View(), "") {
		left = append(left, pod.Name)
	}
	if want := []string{"p0", "p1", "p2", "p6"}; !slices.Equal(left, want) {
		t.Errorf("left: %v, want %v", left, want)
	}
}

func TestGCDeletesOldestExcessEvents(t *testing.T) {
	const surplus = eventBurst + 10 // more than one transaction deletes
	start := time.Now()
	store := statetest.New(t)
	statetest.Update(t, store, func(tx *state.Txn) {
		for i := range maxEvents + surplus {
			e := &corev1.Event{ObjectMeta: meta(fmt.Sprintf("e%05d", i))}
			e.LastTimestamp = metav1.NewTime(start.Add(time.Duration(i) * time.Second))
			tx.Create(e)
		}
	})
	settle(t, store, eventGC())
	if got := state.Len[*corev1.Event](store.View()); got != maxEvents {
		t.Errorf("%d Events are left, want %d", got, maxEvents)
	}
	for e := range state.List[*corev1.Event](store.View(), "") {
		if want := fmt.Sprintf("e%05d", surplus); e.Name != want {
			t.Errorf("the oldest Event is %s, want %s", e.Name, want)
		}
		break
	}
}
