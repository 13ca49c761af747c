package node

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/events"
)

// eventBurst is that of Kubernetes.
const eventBurst = 25

func TestEventsAreCountedAndLimited(t *testing.T) {
	var r *events.Recorder
	withSink(t, func(c *nodeproto.Client) (func(context.Context) error, func(*sink)) {
		r = events.NewRecorder("n1", c, quiet())
		return r.Run, func(s *sink) {
			pod := aPod("web")
			r.Warning(pod, "app", "BackOff", "again")
			advanceClock(eventBatchInterval / 2) // so that the next five go in one batch
			for range 5 {
				r.Warning(pod, "app", "BackOff", "again")
			}
			advanceClock(3 * time.Second)
			last := s.events[len(s.events)-1].Events[0]
			if len(s.events) != 2 || last.Count != 6 || last.Name != s.events[0].Events[0].Name {
				t.Errorf("%d batches, the last event %+v, want 2 batches and a count of 6", len(s.events), last)
			}
			if last.InvolvedObject.FieldPath != "spec.containers{app}" ||
				last.Source.Component != "mainstay-agent" ||
				!strings.HasPrefix(last.Name, "web.") {
				t.Errorf("event = %+v", last)
			}
			for i := range 100 {
				r.Normal(pod, "", "Noise", strings.Repeat("x", i))
			}
			r.Normal(aPod("other"), "", "Calm", "one")
			advanceClock(3 * time.Second)
			noise, others := 0, 0
			for _, e := range s.events[len(s.events)-1].Events {
				if e.Reason == "Noise" {
					noise++
				} else {
					others++
				}
			}
			if noise > eventBurst || others != 1 {
				t.Errorf("%d events of a noisy Pod and %d of another, want at most %d and 1",
					noise, others, eventBurst)
			}
		}
	})
}

func TestEventsSurviveServerOutage(t *testing.T) {
	var r *events.Recorder
	withSink(t, func(c *nodeproto.Client) (func(context.Context) error, func(*sink)) {
		r = events.NewRecorder("n1", c, quiet())
		return r.Run, func(s *sink) {
			s.fail = true
			r.Normal(aPod("web"), "", "Started", "one")
			advanceClock(time.Minute)
			s.mu.Lock()
			s.fail = false
			s.mu.Unlock()
			advanceClock(15 * time.Second)
			if len(s.events) != 1 || len(s.events[0].Events) != 1 {
				t.Errorf("events = %+v, want the one", s.events)
			}
		}
	})
}
