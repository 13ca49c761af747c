package health

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestMonitorAnnouncesChangesAndDeadlinesWithinTwoSeconds(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go s.monitor.Run(ctx) // synctest waits for it
		isAnnounced := func(changed <-chan struct{}, limit time.Duration) bool {
			select {
			case <-changed:
				return true
			case <-time.After(limit):
				return false
			}
		}
		synctest.Wait()
		changed := s.monitor.Changed(s.monitor.Current())
		s.create(&corev1.ConfigMap{ObjectMeta: inShop("unrelated")})
		if isAnnounced(changed, time.Hour) {
			t.Fatal("a change was announced although no check has changed")
		}
		s.commit("web")
		s.replacePod("web-0", podIsCreating)
		if !isAnnounced(changed, 2*time.Second) {
			t.Fatal("the rollout was not announced")
		}
		time.Sleep(time.Minute)
		if !isAnnounced(s.monitor.Changed(s.monitor.Current()), creationGrace) {
			t.Fatal("the missed deadline was not announced")
		}
	})
}

func TestMonitorCatchesUpAfterMoreChangesThanAFeedHolds(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		s.setPods(podIsCrashing, "db-0")
		s.expectState(Down)
		s.setPods(podIsReady, "db-0")
		s.setPods(podIsNotReady, "web-0", "web-1")
		var events []object.Object
		for i := range 2000 {
			events = append(events, &corev1.Event{ObjectMeta: inShop(fmt.Sprint("e", i))})
		}
		s.create(events...)
		time.Sleep(2 * time.Minute)
		s.store.CompactFeeds()
		s.expect(Down, webIsDown)
	})
}

func TestMonitorForgetsDeletedObjects(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		s.drainDatabase()
		s.expectState(Down)
		statetest.Update(t, s.store, func(tx *state.Txn) {
			for _, kind := range object.Kinds() {
				for obj := range state.ListKind(s.store.View(), kind, "") {
					if kind.Kind != kindCluster {
						tx.Delete(obj)
					}
				}
			}
		})
		s.expect(Healthy)
		if left := &s.monitor.subjects; len(left.entries)+len(left.watchers)+len(left.timers) > 0 {
			t.Errorf("entries %v, watchers %v, timers %v", left.entries, left.watchers, left.timers)
		}
	})
}

// BenchmarkMonitor shows that the cost of health follows the changes, not the cluster's size.
func BenchmarkMonitor(b *testing.B) {
	const replicas = 10
	for _, pods := range []int{1500, 150_000} {
		s := newShop(b)
		for i := range pods / replicas {
			s.addApp(fmt.Sprint("app", i), replicas, corev1.PodSpec{NodeName: "n2"})
		}
		s.expect(Healthy)
		b.Run(fmt.Sprintf("pods=%d/start", pods), func(b *testing.B) {
			for b.Loop() {
				NewMonitor(s.store).Current()
			}
		})
		b.Run(fmt.Sprintf("pods=%d/rest", pods), func(b *testing.B) {
			for b.Loop() {
				s.report()
			}
		})
		b.Run(fmt.Sprintf("pods=%d/commit", pods), func(b *testing.B) {
			edited := object.Subject{Kind: "ReplicaSet", Namespace: "shop", Name: "app7"}
			commit := Commit{Before: s.store.View(), After: s.store.View()}
			commit.Edits = map[object.Subject]func() []string{edited: func() []string { return nil }}
			for b.Loop() {
				Expect(&object.Baseline{}, commit, time.Now())
			}
		})
		b.Run(fmt.Sprintf("pods=%d/change", pods), func(b *testing.B) {
			statuses := []func(*corev1.Pod){podIsCrashing, podIsReady}
			for i := 0; b.Loop(); i++ {
				b.StopTimer()
				s.setPods(statuses[i%2], "app7-0")
				b.StartTimer()
				s.report()
			}
		})
	}
}
