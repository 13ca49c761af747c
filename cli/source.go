package cli

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/object"
)

// shortHash is the length of an abbreviated commit, in characters.
const shortHash = 7

func short(commit string) string {
	if len(commit) > shortHash {
		return commit[:shortHash]
	}
	return commit
}

// authorName returns the name from "name <address>".
func authorName(author string) string {
	name, _, _ := strings.Cut(author, " <")
	return oneLine(name)
}

// ago says how far t is from now. It may be in the future, such as the deletion time of a Pod that is being stopped.
func ago(t, now time.Time) string {
	switch {
	case t.IsZero():
		return "at an unknown time"
	case t.After(now):
		return "in " + duration.HumanDuration(t.Sub(now))
	}
	return duration.HumanDuration(now.Sub(t)) + " ago"
}

// tracePath is the API's path for tracing an object to its declaration.
const tracePath = "/mainstay/v1/trace"

// origin is where an object came from. Chain leads from the object through its owners to the declared object: from a
// Pod to its Deployment, for example.
type origin struct {
	Commit string      `json:"commit"`
	Author string      `json:"author"`
	Path   string      `json:"path"` // empty if no repository declares the object
	Line   int         `json:"line"` // in Commit
	Chain  []chainLink `json:"chain"`

	MovedTo *struct {
		Path string `json:"path"`
		Line int    `json:"line"`
	} `json:"movedTo"` // where it is declared now, if that is another place
}

type chainLink struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
}

// originOf returns the origin of an object, or nil if neither the object nor any of its owners is declared.
func originOf(ctx context.Context, c *client, ref objectRef) (*origin, error) {
	query := url.Values{"kind": {ref.kind.GroupKind().String()}, "name": {ref.name}}
	if ref.kind.Namespaced {
		query.Set("namespace", ref.namespace)
	}
	from := &origin{}
	err := c.get(ctx, request{path: tracePath, query: query}, from)
	if isNotFound(err) || err == nil && from.Path == "" {
		return nil, nil
	}
	return from, err
}

// lines describes the origin: file and commit, the commit's subject if the cluster still knows it, and the declared
// owner if the object is not declared itself.
func (o *origin) lines(ctx context.Context, c *client, now time.Time) []string {
	place := fmt.Sprintf("%s:%d", oneLine(o.Path), o.Line)
	lines := []string{fmt.Sprintf("%s · commit %s by %s", place, short(o.Commit), authorName(o.Author))}
	if to := o.MovedTo; to != nil {
		lines = append(lines, fmt.Sprintf("now at %s:%d", oneLine(to.Path), to.Line))
	}
	revisions, _, _ := list[*object.Revision](probing(ctx), c, "", nil) // the lines are useful without the subject, too
	for _, r := range revisions {
		if r.Spec.Commit == o.Commit {
			lines = append(lines, fmt.Sprintf("%s, %s", quoted(r.Spec.Subject), ago(r.Spec.CommitTime.Time, now)))
		}
	}
	if len(o.Chain) > 1 {
		declared := o.Chain[len(o.Chain)-1]
		name := strings.ToLower(declared.Kind) + "/" + declared.Name
		lines = append(lines, fmt.Sprintf("for %s, which is declared there", name))
	}
	return lines
}
