package sched

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// steered returns a store with a scheduler that has received the forecast. It must be called in a synctest bubble.
func steered(t *testing.T, forecast Forecast, objects ...object.Object) *state.Store {
	t.Helper()
	s, commits := statetest.New(t, objects...), NewCommits()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		done <- Run(ctx, s, commits, slog.New(slog.DiscardHandler), NewMetrics(prometheus.NewRegistry()))
	}()
	t.Cleanup(func() {
		cancel()
		<-done
	})
	forecast.Nodes = slices.Collect(state.List[*corev1.Node](s.View(), ""))
	commits.Announce(func(context.Context) Forecast { return forecast })
	time.Sleep(time.Second)
	return s
}

// arrive creates a Pod and returns its node a second later.
func arrive(t *testing.T, s *state.Store, p *corev1.Pod) string {
	t.Helper()
	statetest.Put(t, s, p)
	time.Sleep(time.Second)
	synctest.Wait()
	return nodeOf(s, p.Name)
}

func TestAPodGoesToItsForecastNodeWhileTheForecastHolds(t *testing.T) {
	for name, tc := range map[string]struct {
		meanwhile func(t *testing.T, s *state.Store)
		want      string
	}{
		"nothing happens": {func(*testing.T, *state.Store) {}, "b"},
		"a node joins":    {func(t *testing.T, s *state.Store) { statetest.Put(t, s, aNode("c")) }, "a"},
		"it expires":      {func(*testing.T, *state.Store) { time.Sleep(forecastLife) }, "a"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := steered(t, Forecast{Bindings: []Binding{{aPod("p"), "b"}}}, aNode("a"), aNode("b"))
				tc.meanwhile(t, s)
				if got := arrive(t, s, aPod("p")); got != tc.want {
					t.Errorf("node = %q, want %q", got, tc.want)
				}
			})
		})
	}
}

func TestAPodWaitsOnlyBrieflyForItsForecastNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		forecast := Forecast{Bindings: []Binding{{aPod("p"), "b"}, {aPod("q"), "b"}}}
		s := steered(t, forecast, aNode("a"), aNode("b", has("pods", "1")), aPod("old", on("b")))
		if got := arrive(t, s, aPod("p")); got != "" {
			t.Fatalf("p went to %q at once", got)
		}
		if got := arrive(t, s, aPod("unrelated")); got != "a" {
			t.Errorf("a Pod that is not in the forecast has node %q, want a", got)
		}
		time.Sleep(patience)
		if got := nodeOf(s, "p"); got != "a" {
			t.Errorf("p has node %q, want a", got)
		}
		if got := arrive(t, s, aPod("q")); got != "a" {
			t.Errorf("q has node %q, want a without another wait", got)
		}
	})
}

func TestTheLastRoomGoesToThePodThatTheForecastNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		forecast := Forecast{Bindings: []Binding{{aPod("slow"), "a"}}, Unplaced: []*corev1.Pod{aPod("fast")}}
		s := steered(t, forecast, aNode("a", has("pods", "1")))
		arrive(t, s, aPod("fast"))
		if got := arrive(t, s, aPod("slow")); got != "a" {
			t.Errorf("slow has node %q, want a", got)
		}
		if c := condition(t, s, "fast"); c.Reason != corev1.PodReasonUnschedulable {
			t.Errorf("fast has PodScheduled = %+v", c)
		}
	})
}
