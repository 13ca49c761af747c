package overview

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	maxEvents       = 500
	maxObjectEvents = 50 // on the page of one object
)

// Event summarizes an Event.
type Event struct {
	ID      string     `json:"id"`
	Object  health.Ref `json:"object"`
	Warning bool       `json:"warning,omitempty"`
	Reason  string     `json:"reason"`
	Message string     `json:"message"`
	Count   int32      `json:"count,omitempty"`
	Time    time.Time  `json:"time"` // when it last happened

	APIVersion string            `json:"apiVersion,omitempty"` // of Object
	Compose    *composeview.Part `json:"compose,omitempty"`    // the service or volume that Object belongs to
}

// Events is the view of many Events.
type Events struct {
	Events List[Event] `json:"events"`
}

// Events returns the newest Events of an application, or of the whole cluster if app is "".
func (v *Viewer) Events(app string) Events {
	return Events{newestEvents(v.Objects, slices.Collect(list[*corev1.Event](v.Objects, app)), maxEvents)}
}

func eventsOf(o *Objects, objects []object.Object) List[Event] {
	var events []*corev1.Event
	for _, obj := range objects {
		events = slices.AppendSeq(events, listBy(o, tables.EventsByObject, string(obj.GetUID())))
	}
	return newestEvents(o, events, maxObjectEvents)
}

func newestEvents(o *Objects, events []*corev1.Event, limit int) List[Event] {
	events = slices.DeleteFunc(events, func(e *corev1.Event) bool { return !wording.IsRelevant(e) })
	slices.SortFunc(events, func(a, b *corev1.Event) int {
		if order := lastSeen(b).Compare(lastSeen(a)); order != 0 {
			return order
		}
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	newest := firstOf(events, limit)
	out := List[Event]{Items: []Event{}, Omitted: newest.Omitted}
	for _, e := range newest.Items {
		about := &e.InvolvedObject
		out.Items = append(out.Items, Event{
			ID:      e.Namespace + "/" + e.Name,
			Object:  health.Ref{Kind: about.Kind, Namespace: about.Namespace, Name: about.Name},
			Warning: e.Type == corev1.EventTypeWarning,
			Reason:  e.Reason,
			Message: e.Message,
			Count:   e.Count,
			Time:    lastSeen(e),

			APIVersion: about.APIVersion,
		})
		completeEvent(o, &out.Items[len(out.Items)-1], e)
	}
	return out
}

func lastSeen(e *corev1.Event) time.Time {
	return cmp.Or(e.LastTimestamp.Time, e.EventTime.Time, e.CreationTimestamp.Time)
}
