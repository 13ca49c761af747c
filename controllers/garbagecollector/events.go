package garbagecollector

import (
	"iter"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	eventTTL      = time.Hour   // as in Kubernetes
	maxEvents     = 10_000      // about 10 MB
	eventGCPeriod = time.Minute // It does not matter when exactly an Event is deleted.
	// eventBurst is the maximum number of Events that one transaction deletes. It is larger than burst because each
	// transaction reads all Events, while a deletion takes only a hundred bytes of the log.
	eventBurst = 4 * burst
)

// eventGC returns the controller that deletes expired Events, and the oldest ones beyond maxEvents.
func eventGC() engine.Controller {
	return engine.Controller{
		Name:     "garbage-events",
		Triggers: []engine.Trigger{engine.Once(state.Key{Name: "events"})},
		Reconcile: func(tx *state.Txn, _ state.Key, now time.Time) (time.Duration, error) {
			all := byAge(state.List[*corev1.Event](tx, ""))
			excess := len(all) - maxEvents
			for i, e := range all {
				if i >= excess && now.Sub(e.seen) < eventTTL {
					break
				}
				if tx.Writes() >= eventBurst {
					return engine.Soon, nil
				}
				tx.Delete(e.event)
			}
			return eventGCPeriod, nil
		},
	}
}

// datedEvent caches the time at which an Event last happened. Recomputing it in every comparison dominated the cost of
// sorting.
type datedEvent struct {
	seen  time.Time
	event *corev1.Event
}

// byAge returns the Events, oldest first.
func byAge(events iter.Seq[*corev1.Event]) []datedEvent {
	var all []datedEvent
	for e := range events {
		all = append(all, datedEvent{lastSeen(e), e})
	}
	slices.SortStableFunc(all, func(a, b datedEvent) int { return a.seen.Compare(b.seen) })
	return all
}

// lastSeen returns when the Event last happened.
func lastSeen(e *corev1.Event) time.Time {
	times := []time.Time{e.CreationTimestamp.Time, e.LastTimestamp.Time, e.EventTime.Time}
	if e.Series != nil {
		times = append(times, e.Series.LastObservedTime.Time)
	}
	return slices.MaxFunc(times, time.Time.Compare)
}
