package garbage

import (
	"iter"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	eventLife   = time.Hour   // as in Kubernetes
	eventsKept  = 10_000      // about 10 MB
	eventsEvery = time.Minute // It does not matter when exactly an Event is deleted.
	// eventsAtOnce is how many Events one transaction deletes at most. It is larger than burst because each transaction
	// reads all Events, while a deletion takes only a hundred bytes of the log.
	eventsAtOnce = 4 * burst
)

// events returns the controller that deletes Events which are old or too many.
func events() engine.Controller {
	return engine.Controller{
		Name:     "garbage-events",
		Triggers: []engine.Trigger{engine.Once(state.Key{Name: "events"})},
		Reconcile: func(tx *state.Txn, _ state.Key, now time.Time) (time.Duration, error) {
			all := byAge(state.List[*corev1.Event](tx, ""))
			tooMany := len(all) - eventsKept
			for i, e := range all {
				if i >= tooMany && now.Sub(e.seen) < eventLife {
					break
				}
				if tx.Writes() >= eventsAtOnce {
					return engine.Soon, nil
				}
				tx.Delete(e.event)
			}
			return eventsEvery, nil
		},
	}
}

// aged caches the time at which an Event last happened. Recomputing it in every comparison dominated the cost of
// sorting.
type aged struct {
	seen  time.Time
	event *corev1.Event
}

// byAge returns the Events sorted, the oldest first.
func byAge(events iter.Seq[*corev1.Event]) []aged {
	var all []aged
	for e := range events {
		all = append(all, aged{lastSeen(e), e})
	}
	slices.SortStableFunc(all, func(a, b aged) int { return a.seen.Compare(b.seen) })
	return all
}

// lastSeen returns when the Event last happened.
func lastSeen(e *corev1.Event) time.Time {
	at := e.CreationTimestamp.Time
	for _, t := range []time.Time{e.LastTimestamp.Time, e.EventTime.Time} {
		if t.After(at) {
			at = t
		}
	}
	if e.Series != nil && e.Series.LastObservedTime.After(at) {
		at = e.Series.LastObservedTime.Time
	}
	return at
}
