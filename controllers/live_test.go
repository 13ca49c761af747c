package controllers_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
)

// runNodes does what the scheduler and the nodes do, as soon as a Pod changes, until ctx is done.
func (s *sim) runNodes(ctx context.Context, feed *state.Feed[*corev1.Pod]) {
	buf := make([]state.Change[*corev1.Pod], 64)
	for {
		n, err := feed.Next(ctx, buf)
		if err != nil {
			return
		}
		for i, c := range buf[:n] {
			if c.New != nil {
				s.advanceLive(ctx, state.KeyOf(c.New), i)
			}
		}
	}
}

// advanceLive is like advance while controllers run, which may change the Pod at the same time.
func (s *sim) advanceLive(ctx context.Context, key state.Key, i int) {
	_, err := s.store.Update(ctx, func(tx *state.Txn) error {
		pod, ok := state.Get[*corev1.Pod](tx, key)
		if ok {
			s.act(tx, pod.DeepCopy(), i)
		}
		return nil
	})
	if err != nil && ctx.Err() == nil && !errors.Is(err, state.ErrConflict) {
		s.t.Errorf("advance %s: %v", key, err)
	}
}

// awaitPhase waits until a Revision has a phase.
func (s *sim) awaitPhase(name, phase string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	defer cancel()
	snap := s.store.View()
	feed := state.Changes[*object.Revision](s.store, snap.Version)
	buf := make([]state.Change[*object.Revision], 64)
	for {
		rev, ok := state.Get[*object.Revision](s.store.View(), state.Key{Name: name})
		if ok && rev.Status.Phase == phase {
			return
		}
		if _, err := feed.Next(ctx, buf); err != nil {
			s.t.Fatalf("revision %s is %+v: %v", name, s.revision(name), err)
		}
	}
}

// All controllers run at once, as on a leader.
func TestDeploymentRolloutsTouchOnlyOwnPods(t *testing.T) {
	const deployments, replicas = 20, 5
	s := newSim(t, allControllers()...)
	var objects []object.Object
	for i := range deployments {
		objects = append(objects, deploymentOf(fmt.Sprint("web", i), replicas, strategy("25%", "25%")))
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	feed := state.Changes[*corev1.Pod](s.store, s.store.View().Version)
	go func() {
		defer close(ended)
		s.runNodes(ctx, feed)
	}()
	run(t, s.store, func() {
		s.activate("one", objects...)
		s.awaitPhase("one", object.RevisionConverged)
		kept := map[string]bool{}
		for _, pod := range s.pods() {
			if pod.DeletionTimestamp == nil {
				kept[string(pod.UID)] = pod.Labels["app"] != "web0" && pod.Labels["app"] != "web1"
			}
		}
		s.activate("two")
		s.changeTemplate("web0", "app:2")
		s.changeTemplate("web1", "app:2")
		s.awaitRollout("web0")
		s.awaitRollout("web1")
		s.awaitPhase("two", object.RevisionConverged)
		s.mustHave(kept)
	}, s.controllers...)
	cancel()
	<-ended
}

// awaitRollout waits for the same status as kubectl rollout status.
func (s *sim) awaitRollout(name string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	defer cancel()
	feed := state.Changes[*appsv1.Deployment](s.store, s.store.View().Version)
	buf := make([]state.Change[*appsv1.Deployment], 64)
	for {
		d := s.deployment(name)
		st := d.Status
		complete := st.UpdatedReplicas == *d.Spec.Replicas &&
			st.Replicas == st.UpdatedReplicas &&
			st.AvailableReplicas == st.UpdatedReplicas
		if complete && st.ObservedGeneration >= d.Generation {
			return
		}
		if _, err := feed.Next(ctx, buf); err != nil {
			s.t.Fatalf("%s: %+v: %v", name, st, err)
		}
	}
}

// mustHave fails unless the Pods whose value is true are ready, and those whose value is false are gone.
func (s *sim) mustHave(kept map[string]bool) {
	s.t.Helper()
	left := map[string]bool{}
	for _, pod := range s.pods() {
		left[string(pod.UID)] = podstatus.PodReady(pod) && podcontrol.Active(pod)
	}
	for uid, want := range kept {
		if left[uid] != want {
			s.t.Errorf("Pod %s is ready: %t, want %t", uid, left[uid], want)
		}
	}
}
