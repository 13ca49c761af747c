package state_test

import (
	"context"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestFollowContinuesAfterMissedChanges(t *testing.T) {
	pod := func(name string) *corev1.Pod {
		return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name}}
	}
	original := statetest.New(t, pod("missed"))
	store := statetest.Run(t, state.Fork(original.View(), time.Now)) // its feeds begin at the snapshot
	ctx, cancel := context.WithCancel(t.Context())
	var seen []string
	visit := func(c state.Change[*corev1.Pod]) {
		seen = append(seen, c.New.Name)
		cancel()
	}
	resync := func(*state.Snapshot) { statetest.Put(t, store, pod("later")) }
	if err := state.Follow(ctx, store, 0, visit, resync); err == nil || !slices.Equal(seen, []string{"later"}) {
		t.Errorf("saw %q, and ended with %v", seen, err)
	}
}
