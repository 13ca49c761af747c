package get

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
)

// eventsOptions are the flags of `events`.
type eventsOptions struct {
	client.Connection
	output    *output.Flag
	forObject string
	warnings  bool
	watch     bool

	involved lookup.Target // the object that forObject names
}

func EventsCommand() *cobra.Command {
	o := &eventsOptions{}
	cmd := &cobra.Command{
		Use:   "events",
		Short: "List events",
		Long:  `List the events in a namespace, or the events of one object, oldest first.`,
		Example: `  # List events in the default namespace
  mainstay events

  # List the events of a Pod
  mainstay events --for pod/web-7d4b9c-x2x5p

  # List warnings in all namespaces
  mainstay events -A --warnings

  # Watch for new events
  mainstay events -w`,
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	o.AddFlags(cmd)
	o.AddNamespace(cmd)
	o.output = output.AddFlag(cmd)
	f := cmd.Flags()
	o.AddAllNamespaces(cmd, "events")
	f.StringVar(&o.forObject, "for", "", "show only the events of the object with this `NAME`")
	f.BoolVar(&o.warnings, "warnings", false, "show only warnings")
	f.BoolVarP(&o.watch, "watch", "w", false, "after listing, watch for new events")
	return cmd
}

// resolveFor sets o.involved, and selects its namespace. KIND/NAME need not exist any more.
func (o *eventsOptions) resolveFor(ctx context.Context, c *client.Client) (err error) {
	m, ambiguous := lookup.ResolveAny(ctx, c, o.forObject)
	if m.Object != nil {
		o.involved = lookup.Target{Kind: m.Ref().Kind, Names: []string{m.Ref().Name}}
		return nil
	}
	o.involved, err = lookup.ParseKindName(o.forObject)
	if err == nil && o.AllNamespaces {
		return nil
	}
	return cmp.Or(ambiguous, err)
}

func (o *eventsOptions) run(cmd *cobra.Command) error {
	if o.watch && o.output.IsStructured() {
		return errors.New("--watch cannot be combined with --output")
	}
	c, err := o.Open()
	if err != nil {
		return err
	}
	if o.forObject != "" {
		if err := o.resolveFor(cmd.Context(), c); err != nil {
			return fmt.Errorf("--for: %w", err)
		}
	}
	namespace := o.NamespaceFor(c)
	events, version, err := client.List[*corev1.Event](cmd.Context(), c, namespace, nil)
	if err != nil {
		return err
	}
	events = slices.DeleteFunc(events, func(e *corev1.Event) bool { return !o.matches(e) })
	slices.SortStableFunc(events, output.CompareEvents)
	if o.output.IsStructured() {
		return o.output.Encode(cmd.OutOrStdout(), eventList(events))
	}
	out := &output.TableWriter{W: cmd.OutOrStdout()}
	if err := o.print(cmd, c, out, events); err != nil || !o.watch {
		return err
	}
	return o.follow(cmd, c, out, version)
}

// print prints events, or reports on stderr that there are none.
func (o *eventsOptions) print(
	cmd *cobra.Command, c *client.Client, out *output.TableWriter, events []*corev1.Event,
) error {
	if len(events) == 0 {
		message, err := o.emptyText(cmd.Context(), c)
		if err != nil {
			return err
		}
		fmt.Fprintln(cmd.ErrOrStderr(), message)
		if !o.watch {
			return nil
		}
	}
	return out.WriteCells(output.EventRows(events, time.Now(), o.columns()))
}

// emptyText returns the text for an empty list. The text suggests -A if other namespaces have events.
func (o *eventsOptions) emptyText(ctx context.Context, c *client.Client) (string, error) {
	text, query := "No events", url.Values{}
	if involved := o.involved; o.forObject != "" {
		text += " for " + o.forObject
		query.Set("fieldSelector", "involvedObject.kind="+involved.Kind.Kind+",involvedObject.name="+involved.Names[0])
	}
	if o.AllNamespaces {
		return text + ".", nil
	}
	if err := c.CheckNamespace(ctx); err != nil {
		return "", err
	}
	text += " in " + c.Namespace + " namespace"
	elsewhere, err := c.Exists(ctx, object.KindFor[*corev1.Event](), query)
	if elsewhere {
		return text + "; use -A to see those in other namespaces", err
	}
	return text + ".", err
}

// matches reports whether the flags select an event.
func (o *eventsOptions) matches(e *corev1.Event) bool {
	if o.warnings && e.Type != corev1.EventTypeWarning {
		return false
	}
	if o.forObject == "" {
		return o.output.IsStructured() || wording.IsRelevant(e)
	}
	return e.InvolvedObject.Kind == o.involved.Kind.Kind && e.InvolvedObject.Name == o.involved.Names[0]
}

// follow prints the events that happen after version, until the command is interrupted.
func (o *eventsOptions) follow(cmd *cobra.Command, c *client.Client, out *output.TableWriter, version string) error {
	namespace := o.NamespaceFor(c)
	r := client.Request{Path: client.Path(object.KindFor[*corev1.Event](), namespace, "")}
	for {
		err := c.WatchFrom(cmd.Context(), r, version, func(changeType string, raw []byte) error {
			event := &corev1.Event{}
			if err := json.Unmarshal(raw, event); err != nil {
				return fmt.Errorf("read a watched event: %w", err)
			}
			if changeType == "DELETED" || !o.matches(event) {
				return nil
			}
			return out.WriteCells(output.EventRows([]*corev1.Event{event}, time.Now(), o.columns())[1:])
		})
		if !errors.Is(err, client.ErrRelist) {
			return err
		}
		// The missed events are no longer available: report that, and continue with new events.
		fmt.Fprintln(cmd.ErrOrStderr(), "Some events were missed.")
		if _, version, err = client.List[*corev1.Event](cmd.Context(), c, namespace, nil); err != nil {
			return err
		}
	}
}

func (o *eventsOptions) columns() []string {
	all := []string{"NAMESPACE", "LAST SEEN", "TYPE", "REASON", "OBJECT", "MESSAGE"}
	if o.AllNamespaces {
		return all
	}
	return all[1:]
}

func eventList(events []*corev1.Event) corev1.EventList {
	result := corev1.EventList{Items: []corev1.Event{}}
	result.SetGroupVersionKind(corev1.SchemeGroupVersion.WithKind("EventList"))
	for _, e := range events {
		result.Items = append(result.Items, *e)
	}
	return result
}
