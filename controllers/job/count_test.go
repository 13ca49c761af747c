package job

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Pods finish, are evicted and are removed at random, before or after the controller has seen them. Sometimes two
// leaders reconcile the same snapshot.
func TestJobCountsEachPodOnce(t *testing.T) {
	const completions, parallelism = 8, 3
	for seed := range uint64(8) {
		random := rand.New(rand.NewPCG(seed, 0))
		spec := []batchv1.JobSpec{sized(completions, parallelism), indexedOf(completions, parallelism)}[seed%2]
		spec.BackoffLimit, spec.PodReplacementPolicy = new(int32(1000)), new(batchv1.Failed)
		w := start(t, spec)
		ended := map[corev1.PodPhase]int{}
		for step := 0; !object.JobFinished(w.job()); step++ {
			if step > 2000 || len(w.active()) > parallelism {
				t.Fatalf("seed %d, step %d: %s", seed, step, w.summary())
			}
			if pods := w.pods(); len(pods) > 0 && random.IntN(3) > 0 {
				ended[w.disturb(pods[random.IntN(len(pods))], random)]++
			} else {
				w.reconcileTwiceAtOnce()
			}
		}
		want := fmt.Sprintf("%d succeeded, %d failed, Complete/CompletionsReached", completions, ended["Failed"])
		if w.wantStatus(want); ended["Succeeded"] != completions {
			t.Errorf("seed %d: %d Pods succeeded", seed, ended["Succeeded"])
		}
	}
}

// disturb does something to a Pod. If that finishes the Pod, it returns the outcome.
func (w *fixture) disturb(pod *corev1.Pod, random *rand.Rand) corev1.PodPhase {
	switch move, over := random.IntN(5), podstatus.PodFinished(pod); {
	case move == 0:
		w.withPod(pod, podcontrol.Delete)
	case move == 1:
		if w.withPod(pod, tables.RemovePod); !over {
			return corev1.PodFailed
		}
	case !over:
		status := exited(int32(move / 4))
		w.report(pod, status)
		return status.Phase
	}
	return ""
}

// reconcileTwiceAtOnce commits another reconciliation between the reads and the commit of the first.
func (w *fixture) reconcileTwiceAtOnce() {
	w.now = w.now.Add(maxDelay)
	raced := false
	w.run(func(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
		again, err := reconcile(tx, key, now)
		if !raced {
			raced = true
			w.run(reconcile)
		}
		return again, err
	})
	w.bind()
}

func TestJobAdoptsPodsAfterRebuild(t *testing.T) {
	spec := perIndex(3, 1)
	before := start(t, spec)
	before.exit(0, 1)
	before.wait(initialDelay)
	spec.Parallelism = new(int32(4)) // This does not make it another Job.
	w := start(t, spec, before.reported()...)
	w.wantStatus("2 active, 1 succeeded, 1 failed")
	for i, pod := range w.pods() {
		if pod.UID != before.pods()[i].UID || !podcontrol.Selects(w.job().Spec.Selector, pod.Labels) {
			t.Errorf("Pod %s is new, or the selector does not match it", pod.Name)
		}
	}
	w.exit(1, 0)
	w.wantStatus("2 succeeded, 2 failed, Failed/FailedIndexes")
}

func TestJobDeadlineSurvivesRebuild(t *testing.T) {
	spec := sized(1, 1)
	spec.ActiveDeadlineSeconds = new(int64(60))
	pod := start(t, spec).reported()[0]
	pod.CreationTimestamp.Time = pod.CreationTimestamp.Add(-50 * time.Second)
	if w := start(t, spec, pod); w.again != 10*time.Second {
		t.Errorf("the deadline is in %s, want 10s", w.again)
	}
}

func TestJobIgnoresPodsOfOtherSpec(t *testing.T) {
	before := start(t, sized(1, 1))
	before.exit(0)
	spec := sized(1, 1)
	spec.Template.Spec.Containers = []corev1.Container{{Name: "main", Image: "work:2"}}
	start(t, spec, before.reported()...).wantStatus("1 active")
}

func TestJobRunsIndexOnceDespiteLateNode(t *testing.T) {
	before, w := start(t, indexedOf(2, 2)), start(t, indexedOf(2, 2))
	before.exit(0)
	before.report(before.active()[0], corev1.PodStatus{Phase: corev1.PodRunning})
	for _, pod := range before.reported() {
		statetest.Put(t, w.store, pod)
	}
	w.sync()
	if w.wantStatus("1 active, 2 terminating, 1 succeeded"); w.active()[0].UID != before.active()[0].UID {
		t.Error("the Pod that was running already is stopped")
	}
}

func TestJobIsImmutableOnceFinished(t *testing.T) {
	before, w := start(t, sized(2, 2)), start(t, sized(2, 2))
	before.exit(1)
	w.exit(0, 0)
	finished := w.job()
	for _, pod := range before.reported() {
		statetest.Put(t, w.store, pod)
	}
	w.sync()
	w.stopTerminating()
	if w.job().ResourceVersion != finished.ResourceVersion || len(w.pods()) != 3 || len(w.active()) > 0 {
		t.Errorf("%s; %d Pods, of which %d are active", w.summary(), len(w.pods()), len(w.active()))
	}
}

func TestJobKeepsNewestFinishedPods(t *testing.T) {
	w := start(t, sized(3, 1))
	w.exit(0)
	oldest := w.pods()[slices.IndexFunc(w.pods(), podstatus.PodFinished)]
	newer := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{CreationTimestamp: metav1.NewTime(w.now.Add(time.Hour))}}
	w.update(func(tx *state.Txn) {
		r := newJobSync(tx, w.job(), w.now)
		r.finished = append(slices.Repeat([]*corev1.Pod{newer}, maxFinishedPods), oldest)
		r.pruneFinishedPods()
	})
	w.stopTerminating()
	if w.wantStatus("1 active, 1 succeeded"); len(w.pods()) != 1 {
		t.Errorf("%d Pods are left, want only the active one", len(w.pods()))
	}
}

func TestJobManualSelectorAdoptsAndReleases(t *testing.T) {
	spec := sized(1, 1)
	spec.ManualSelector = new(true)
	spec.Template.Labels = map[string]string{"task": "a"}
	spec.Selector = &metav1.LabelSelector{MatchLabels: spec.Template.Labels}
	w := start(t, spec, start(t, spec).reported()...)
	pod := w.pods()[0].DeepCopy()
	if len(w.pods()) != 1 || !metav1.IsControlledBy(pod, w.job()) || pod.Labels[batchv1.JobNameLabel] != "" {
		t.Fatalf("%d Pods; the first is %+v", len(w.pods()), pod.ObjectMeta)
	}
	pod.Labels["task"] = "b"
	w.update(func(tx *state.Txn) { tx.Update(pod) })
	w.sync()
	released, _ := state.Get[*corev1.Pod](w.store.View(), state.KeyOf(pod))
	if w.wantStatus("1 active"); len(w.pods()) != 2 || len(released.OwnerReferences)+len(released.Finalizers) > 0 {
		t.Errorf("%d Pods; the released one is %+v", len(w.pods()), released.ObjectMeta)
	}
}
