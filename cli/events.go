package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// eventsOptions are the flags of `events`.
type eventsOptions struct {
	connection
	output    *Output
	forObject string
	warnings  bool
	watch     bool
}

func eventsCommand() *cobra.Command {
	o := &eventsOptions{}
	cmd := &cobra.Command{
		Use:     "events",
		GroupID: GroupInspect,
		Short:   "List events",
		Long:    `List the events in a namespace, or the events of one object, oldest first.`,
		Example: `  # List events in the default namespace
  mainstay events

  # List the events of a Pod
  mainstay events --for pod/web-7d4b9c-x2x5p

  # List warnings in all namespaces
  mainstay events -A --warnings

  # Watch for new events
  mainstay events -w`,
		Args: NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	o.addFlags(cmd)
	o.addNamespace(cmd)
	o.output = AddOutput(cmd)
	f := cmd.Flags()
	o.addAllNamespaces(cmd, "events")
	f.StringVar(&o.forObject, "for", "", "show only the events of the object `KIND/NAME`")
	f.BoolVar(&o.warnings, "warnings", false, "show only warnings")
	f.BoolVarP(&o.watch, "watch", "w", false, "after listing, watch for new events")
	return cmd
}

func (o *eventsOptions) run(cmd *cobra.Command) error {
	matches, err := o.filter()
	if err != nil {
		return err
	}
	if o.watch && o.output.isStructured() {
		return errors.New("--watch cannot be combined with --output")
	}
	c, err := o.open()
	if err != nil {
		return err
	}
	namespace := o.namespaceFor(c)
	events, version, err := list[*corev1.Event](cmd.Context(), c, namespace, nil)
	if err != nil {
		return err
	}
	events = slices.DeleteFunc(events, func(e *corev1.Event) bool { return !matches(e) })
	slices.SortStableFunc(events, compareEvents)
	if o.output.isStructured() {
		return o.output.encode(cmd.OutOrStdout(), eventList(events))
	}
	out := &tableWriter{w: cmd.OutOrStdout()}
	if err := o.print(cmd, c, out, events); err != nil || !o.watch {
		return err
	}
	return o.follow(cmd, c, out, version, matches)
}

// print prints events, or reports on stderr that there are none.
func (o *eventsOptions) print(cmd *cobra.Command, c *client, out *tableWriter, events []*corev1.Event) error {
	if len(events) == 0 && !o.allNamespaces {
		if err := c.checkNamespace(cmd.Context()); err != nil {
			return err
		}
	}
	if len(events) == 0 {
		message, err := o.emptyText(cmd.Context(), c)
		if err != nil {
			return err
		}
		fmt.Fprintln(cmd.ErrOrStderr(), message)
	}
	if len(events) == 0 && !o.watch {
		return nil
	}
	return out.writeCells(eventRows(events, time.Now(), o.columns()))
}

// emptyText returns the text for an empty list. The text suggests -A if other namespaces have events.
func (o *eventsOptions) emptyText(ctx context.Context, c *client) (string, error) {
	text, query := "No events", url.Values{}
	if involved, err := parseKindName(o.forObject); err == nil {
		text += " for " + o.forObject
		query.Set("fieldSelector", "involvedObject.kind="+involved.kind.Kind+",involvedObject.name="+involved.names[0])
	}
	if o.allNamespaces {
		return text + ".", nil
	}
	text += " in " + c.namespace + " namespace"
	elsewhere, err := c.exists(ctx, object.KindFor[*corev1.Event](), query)
	if elsewhere {
		return text + "; use -A to see those in other namespaces", err
	}
	return text + ".", err
}

// eventFilter reports whether an event is to be printed.
type eventFilter func(*corev1.Event) bool

// filter returns the filter that the flags describe.
func (o *eventsOptions) filter() (eventFilter, error) {
	var involved target
	if o.forObject != "" {
		var err error
		if involved, err = parseKindName(o.forObject); err != nil {
			return nil, fmt.Errorf("--for: %w", err)
		}
	}
	return func(e *corev1.Event) bool {
		if o.warnings && e.Type != corev1.EventTypeWarning {
			return false
		}
		return o.forObject == "" ||
			e.InvolvedObject.Kind == involved.kind.Kind && e.InvolvedObject.Name == involved.names[0]
	}, nil
}

// follow prints the events that happen after version, until the command is interrupted.
func (o *eventsOptions) follow(
	cmd *cobra.Command, c *client, out *tableWriter, version string, matches eventFilter,
) error {
	namespace := o.namespaceFor(c)
	r := request{path: apiPath(object.KindFor[*corev1.Event](), namespace, "")}
	for {
		err := c.watchFrom(cmd.Context(), r, version, func(changeType string, raw []byte) error {
			event := &corev1.Event{}
			if err := json.Unmarshal(raw, event); err != nil {
				return fmt.Errorf("read a watched event: %w", err)
			}
			if changeType == "DELETED" || !matches(event) {
				return nil
			}
			return out.writeCells(eventRows([]*corev1.Event{event}, time.Now(), o.columns())[1:])
		})
		if !errors.Is(err, errRelist) {
			return err
		}
		// The missed events are no longer available: report that, and continue with new events.
		fmt.Fprintln(cmd.ErrOrStderr(), "Some events were missed.")
		if _, version, err = list[*corev1.Event](cmd.Context(), c, namespace, nil); err != nil {
			return err
		}
	}
}

// eventColumn is one column of a table of events.
type eventColumn struct {
	title string
	cell  func(e *corev1.Event, now time.Time) string
}

var (
	eventNamespace    = eventColumn{"NAMESPACE", func(e *corev1.Event, _ time.Time) string { return e.Namespace }}
	eventSeen         = eventColumn{"LAST SEEN", lastSeen}
	eventType         = eventColumn{"TYPE", func(e *corev1.Event, _ time.Time) string { return e.Type }}
	eventReason       = eventColumn{"REASON", func(e *corev1.Event, _ time.Time) string { return oneLine(e.Reason) }}
	eventObjectColumn = eventColumn{"OBJECT", func(e *corev1.Event, _ time.Time) string { return eventObject(e) }}
	eventMessage      = eventColumn{"MESSAGE", func(e *corev1.Event, _ time.Time) string { return oneLine(e.Message) }}
)

func (o *eventsOptions) columns() []eventColumn {
	cols := []eventColumn{eventSeen, eventType, eventReason, eventObjectColumn, eventMessage}
	if o.allNamespaces {
		return append([]eventColumn{eventNamespace}, cols...)
	}
	return cols
}

// eventRows returns the header and a row per event.
func eventRows(events []*corev1.Event, now time.Time, cols []eventColumn) [][]string {
	rows := make([][]string, 1+len(events))
	for _, column := range cols {
		rows[0] = append(rows[0], column.title)
		for i, e := range events {
			rows[1+i] = append(rows[1+i], column.cell(e, now))
		}
	}
	return rows
}

func eventObject(e *corev1.Event) string {
	return strings.ToLower(e.InvolvedObject.Kind) + "/" + e.InvolvedObject.Name
}

// lastSeen says how long ago the event last occurred, and how many times: "2m (x5 over 10m)".
func lastSeen(e *corev1.Event, now time.Time) string {
	text := duration.HumanDuration(now.Sub(eventTime(e)))
	count, first := e.Count, e.FirstTimestamp.Time
	if e.Series != nil {
		count, first = e.Series.Count, e.EventTime.Time
	}
	if count > 1 && !first.IsZero() {
		text += fmt.Sprintf(" (x%d over %s)", count, duration.HumanDuration(now.Sub(first)))
	}
	return text
}

// eventTime returns when the event last happened. It supports the timestamps of both core/v1 and events.k8s.io/v1.
func eventTime(e *corev1.Event) time.Time {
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

// compareEvents orders events from oldest to newest. Timestamps are whole seconds, so the resource version breaks ties.
func compareEvents(a, b *corev1.Event) int {
	return cmp.Or(
		eventTime(a).Compare(eventTime(b)),
		cmp.Compare(versionOf(a), versionOf(b)),
		cmp.Compare(a.Namespace, b.Namespace),
		cmp.Compare(a.Name, b.Name),
	)
}

func eventList(events []*corev1.Event) corev1.EventList {
	result := corev1.EventList{Items: []corev1.Event{}}
	result.SetGroupVersionKind(corev1.SchemeGroupVersion.WithKind("EventList"))
	for _, e := range events {
		result.Items = append(result.Items, *e)
	}
	return result
}

// versionOf returns the event's resource version, or 0 if it is unknown.
func versionOf(e *corev1.Event) uint64 {
	version, _ := strconv.ParseUint(e.ResourceVersion, 10, 64)
	return version
}
