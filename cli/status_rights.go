package cli

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
)

// factsReader reads as many facts as the user may see.
type factsReader struct {
	client *client
	query  url.Values

	mu    sync.Mutex
	facts facts // mu guards hidden and workloads; every other field has one writer
}

// readFacts reads the facts of the whole cluster. For a user who may not list all Pods, it reads those of the client's
// namespace. Other kinds that the user may not list are recorded as hidden.
func readFacts(ctx context.Context, c *client, query url.Values) (*facts, error) {
	r := &factsReader{client: c, query: query}
	f := &r.facts
	var err error
	if f.pods, _, err = list[*corev1.Pod](probing(ctx), c, "", query); isForbidden(err) {
		f.namespace = c.namespace
		f.pods, _, err = list[*corev1.Pod](ctx, c, f.namespace, query)
	}
	if err != nil {
		return nil, err
	}
	g, ctx := errgroup.WithContext(probing(ctx))
	g.Go(func() (err error) { f.cluster, err = clusterOf(ctx, c, query); return r.note("clusters", err) })
	g.Go(func() (err error) { f.hosts, err = readHosts(ctx, c); return r.note("hosts", err) })
	g.Go(func() error { return readInto(ctx, r, &f.revisions) })
	g.Go(func() error { return readInto(ctx, r, &f.nodes) })
	g.Go(func() error { return readInto(ctx, r, &f.volumes) })
	g.Go(func() error { return readInto(ctx, r, &f.services) })
	g.Go(func() error { return readInto(ctx, r, &f.events) })
	for _, kind := range object.Workloads() {
		g.Go(func() error { return r.readWorkloads(ctx, kind) })
	}
	return f, g.Wait()
}

func readInto[T object.Object](ctx context.Context, r *factsReader, into *[]T) (err error) {
	*into, _, err = list[T](ctx, r.client, r.facts.namespace, r.query)
	return r.note(object.KindFor[T]().Resource, err)
}

func (r *factsReader) readWorkloads(ctx context.Context, kind object.Kind) error {
	found, err := listKind(ctx, r.client, kind, r.facts.namespace, r.query)
	r.mu.Lock()
	r.facts.workloads = append(r.facts.workloads, found...)
	r.mu.Unlock()
	return r.note(kind.Resource, err)
}

// note records a resource as hidden if err is a refusal. It returns any other error.
func (r *factsReader) note(resource string, err error) error {
	if !isForbidden(err) {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.facts.hidden = append(r.facts.hidden, resource)
	return nil
}

// limitTo removes the conclusions that would need facts which the user may not see.
func (s *Status) limitTo(f *facts) {
	s.Namespace = f.namespace
	s.Hidden = slices.Sorted(slices.Values(f.hidden))
	if s.hides("nodes") {
		s.Nodes = NodeSummary{}
	}
	if s.hides("nodes") || s.Namespace != "" { // a volume would seem to have lost its node, or to be unused
		s.Volumes = nil
	}
	if s.hidesCommits() {
		s.Converged = false
		s.Why = "you may not see the cluster's commits"
	}
}

func (s Status) hides(resource string) bool { return slices.Contains(s.Hidden, resource) }

func (s Status) hidesCommits() bool { return s.hides("clusters") || s.hides("revisions") }

// isFine reports whether `status` exits with 0. For a user who may not see commits, only workloads count.
func (s Status) isFine() bool {
	if s.hidesCommits() {
		return s.unready() == ""
	}
	return s.Converged
}

// unready says what is not ready, or returns "". Pods are counted if the user may not see all kinds of workloads.
func (s Status) unready() string {
	hidden := func(k object.Kind) bool { return s.hides(k.Resource) }
	switch {
	case len(s.NotReady) > 0:
		return plural(len(s.NotReady), "workload") + " not ready"
	case s.Pods.Ready < s.Pods.Total && slices.ContainsFunc(object.Workloads(), hidden):
		return plural(s.Pods.Total-s.Pods.Ready, "Pod") + " not ready"
	}
	return ""
}

// workloadVerdict replaces the first line for a user who may not see commits.
func (s Status) workloadVerdict() (mark, colour, text string) {
	where := "All namespaces"
	if s.Namespace != "" {
		where = "Namespace " + s.Namespace
	}
	if unready := s.unready(); unready != "" {
		return "●", yellow, where + ": " + unready
	}
	return "✓", green, where + ": all workloads are ready"
}

// hidden prints what the status leaves out because the user lacks rights.
func (p *statusPrinter) hidden(s Status) {
	var parts []string
	if s.Namespace != "" {
		parts = append(parts, "Pods outside namespace "+s.Namespace)
	}
	if parts = append(parts, s.Hidden...); len(parts) > 0 {
		text := fmt.Sprintf("Not shown, because you may not list them: %s.", strings.Join(parts, ", "))
		p.line("")
		p.line(fold(text, widthOf(p.w), "  "))
	}
}
