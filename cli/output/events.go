package output

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/duration"
)

// EventColumn is one column of a table of events.
type EventColumn struct {
	title string
	cell  func(e *corev1.Event, now time.Time) string
}

var (
	EventNamespace    = EventColumn{"NAMESPACE", func(e *corev1.Event, _ time.Time) string { return e.Namespace }}
	EventSeen         = EventColumn{"LAST SEEN", lastSeen}
	EventType         = EventColumn{"TYPE", func(e *corev1.Event, _ time.Time) string { return e.Type }}
	EventReason       = EventColumn{"REASON", func(e *corev1.Event, _ time.Time) string { return OneLine(e.Reason) }}
	EventObjectColumn = EventColumn{"OBJECT", func(e *corev1.Event, _ time.Time) string { return EventObject(e) }}
	EventMessage      = EventColumn{"MESSAGE", func(e *corev1.Event, _ time.Time) string { return OneLine(e.Message) }}
)

// EventRows returns the header and a row per event.
func EventRows(events []*corev1.Event, now time.Time, cols []EventColumn) [][]string {
	rows := make([][]string, 1+len(events))
	for _, column := range cols {
		rows[0] = append(rows[0], column.title)
		for i, e := range events {
			rows[1+i] = append(rows[1+i], column.cell(e, now))
		}
	}
	return rows
}

func EventObject(e *corev1.Event) string {
	return strings.ToLower(e.InvolvedObject.Kind) + "/" + e.InvolvedObject.Name
}

// lastSeen says how long ago the event last occurred, and how many times: "2m (x5 over 10m)".
func lastSeen(e *corev1.Event, now time.Time) string {
	text := duration.HumanDuration(now.Sub(EventTime(e)))
	count, first := e.Count, e.FirstTimestamp.Time
	if e.Series != nil {
		count, first = e.Series.Count, e.EventTime.Time
	}
	if count > 1 && !first.IsZero() {
		text += fmt.Sprintf(" (x%d over %s)", count, duration.HumanDuration(now.Sub(first)))
	}
	return text
}

// EventTime returns when the event last happened. It supports the timestamps of both core/v1 and events.k8s.io/v1.
func EventTime(e *corev1.Event) time.Time {
	switch {
	case e.Series != nil:
		return e.Series.LastObservedTime.Time
	case !e.LastTimestamp.IsZero():
		return e.LastTimestamp.Time
	case !e.EventTime.IsZero():
		return e.EventTime.Time
	}
	return e.CreationTimestamp.Time
}

// CompareEvents orders events from oldest to newest. Timestamps are whole seconds, so the resource version breaks ties.
func CompareEvents(a, b *corev1.Event) int {
	return cmp.Or(
		EventTime(a).Compare(EventTime(b)),
		cmp.Compare(versionOf(a), versionOf(b)),
		cmp.Compare(a.Namespace, b.Namespace),
		cmp.Compare(a.Name, b.Name),
	)
}

// versionOf returns the event's resource version, or 0 if it is unknown.
func versionOf(e *corev1.Event) uint64 {
	version, _ := strconv.ParseUint(e.ResourceVersion, 10, 64)
	return version
}
