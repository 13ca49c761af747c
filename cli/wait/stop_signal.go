package wait

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
)

// printIgnoredSignals names the containers that nodes had to kill during the rollout, if the user may read Events.
func (w *waiter) printIgnoredSignals(ctx context.Context, c *client.Client, out io.Writer) {
	ctx = client.WithOptionalReads(ctx)
	query := url.Values{"fieldSelector": {"reason=" + string(wording.StopSignalIgnored)}}
	events, _, err := client.List[*corev1.Event](ctx, c, "", query)
	if client.IsForbidden(err) {
		events, _, _ = client.List[*corev1.Event](ctx, c, c.Namespace, query) // the verdict does not depend on them
	}
	for _, note := range ignoredSignals(w.matches()[0], events) {
		fmt.Fprintf(out, "%s %s\n", output.Yellow.Paint(out, "!"), output.WrapIndented(note, output.WidthOf(out), "  "))
	}
}

// ignoredSignals returns the messages of the Events that belong to a revision's rollout, each once.
func ignoredSignals(r *object.Revision, events []*corev1.Event) (notes []string) {
	expected := r.Baseline().Expected
	for _, e := range events {
		isAffected := func(x object.Expectation) bool { return x.Namespace == e.Namespace }
		isOutside := e.LastTimestamp.Before(r.Status.ActivatedAt) || r.Status.EndedAt.Before(&e.LastTimestamp)
		if !isOutside && slices.ContainsFunc(expected, isAffected) {
			notes = append(notes, output.OneLine(e.Message))
		}
	}
	slices.Sort(notes)
	return slices.Compact(notes)
}
