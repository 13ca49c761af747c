package node

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// A feature needs nothing from the core but its place in the list.
func TestFeatureTakesPartInAPodsLife(t *testing.T) {
	inCluster(t, func(c *cluster) {
		steps := make(chan string, 10)
		var isAllowed atomic.Bool
		c.extra = hook.Feature{
			Steps: hook.Steps{
				BeforeSandbox: func(context.Context, *corev1.Pod) { steps <- "sandbox" },
				BeforeCreate: func(context.Context, *hook.Start) error {
					if !isAllowed.Load() {
						return &runtime.WaitError{Reason: "Held"}
					}
					return nil
				},
				AfterStart: func(s *hook.Start) { steps <- "started " + s.Container.Name },
				BeforeRemoval: func(_ context.Context, r *hook.Removal) {
					steps <- string(r.Instances["app"][0].State)
				},
			},
			PodStatus: []hook.PodStatus{{Condition: "Idle", Add: func(p *hook.PodState, s *hook.Status) {
				if !p.IsAlive {
					s.AddRecord("Idle", "yes")
				}
			}}},
		}
		idle := func() string { return findCondition(new(c.server.status("uid-web")), "Idle").Message }
		c.restart()
		c.server.bind(aPod("web"))
		c.settle()
		if c.starts("app") != 0 || idle() != "yes" {
			t.Errorf("while it is held: %d starts, and the condition %q", c.starts("app"), idle())
		}
		isAllowed.Store(true)
		c.advance(5 * time.Second)
		if idle() != "" {
			t.Error("the condition has outlived its cause")
		}
		c.server.delete("uid-web", 30)
		c.advance(time.Minute)
		var got []string
		for len(steps) > 0 {
			got = append(got, <-steps)
		}
		if want := []string{"sandbox", "started app", "exited"}; !slices.Equal(got, want) {
			t.Errorf("steps = %q, want %q", got, want)
		}
	})
}

// The response to a poll still has the Pod if the server has acknowledged the Pod's removal after sending it.
func TestLateResponseDoesNotBringARemovedPodBack(t *testing.T) {
	inCluster(t, func(c *cluster) {
		var removals atomic.Int32
		c.extra.BeforeRemoval = func(context.Context, *hook.Removal) { removals.Add(1) }
		c.stop()
		c.server.pollDelay = 2 * time.Second
		c.start()
		c.server.bind(aPod("web"))
		c.advance(time.Minute)
		c.server.delete("uid-web", 30)
		c.advance(time.Second)
		c.server.delete("uid-web", 20) // the second response has this version
		c.advance(time.Minute)
		if n := removals.Load(); n != 1 {
			t.Errorf("the Pod was removed %d times", n)
		}
	})
}
