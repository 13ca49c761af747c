package output

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/internal/wording"
)

// EventRows returns the header and a row per event. columns are titles, such as "LAST SEEN".
func EventRows(events []*corev1.Event, now time.Time, columns []string) [][]string {
	rows := [][]string{columns}
	for _, e := range events {
		cells := map[string]string{
			"NAMESPACE": e.Namespace,
			"LAST SEEN": lastSeen(e, now),
			"TYPE":      e.Type,
			"REASON":    OneLine(e.Reason),
			"OBJECT":    wording.EventSubject(e),
			"MESSAGE":   OneLine(wording.For(e).Event(e.Reason, e.Message)),
		}
		var row []string
		for _, title := range columns {
			row = append(row, cells[title])
		}
		rows = append(rows, row)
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
