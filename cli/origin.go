package cli

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// shortHashLength is the length of an abbreviated commit, in characters.
const shortHashLength = 7

// shortCommit abbreviates a hash.
func shortCommit(commit string) string { return commit[:min(len(commit), shortHashLength)] }

// authorName returns the name from "name <address>".
func authorName(author string) string {
	name, _, _ := strings.Cut(author, " <")
	return oneLine(name)
}

// ago formats t relative to now. t may be in the future, such as the deletion timestamp of a terminating Pod.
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

// origin is where an object came from. Chain runs from the object through its owners to the declared object: from a
// Pod to its Deployment, for example.
type origin struct {
	Commit string      `json:"commit"`
	Author string      `json:"author"`
	Path   string      `json:"path"` // empty if no repository declares the object
	Line   int         `json:"line"` // line number as of Commit
	Chain  []chainLink `json:"chain"`
	// Latest is the commit that last changed the declared object. It is set only if a different commit introduced the
	// Pod template. In that case, Commit is the template's commit, or "" if it is unknown.
	Latest string `json:"latest"`

	MovedTo *struct {
		Path string `json:"path"`
		Line int    `json:"line"`
	} `json:"movedTo"` // the current location, if the declaration has moved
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
	result := &origin{}
	err := c.get(ctx, request{path: tracePath, query: query}, result)
	if isNotFound(err) || err == nil && result.Path == "" {
		return nil, nil
	}
	return result, err
}

// lines describes the origin, starting with the file and commit. It adds the commit's subject if the cluster still has
// the Revision. For an object that is not declared itself, it names the declared owner.
func (o *origin) lines(ctx context.Context, c *client, now time.Time) []string {
	location := fmt.Sprintf("%s:%d", oneLine(o.Path), o.Line)
	lines := []string{fmt.Sprintf("%s · commit %s by %s", location, shortCommit(o.Commit), authorName(o.Author))}
	if o.Commit == "" && o.Latest != "" {
		lines[0] = location + " · an earlier commit that is no longer in the cluster's history"
	}
	if moved := o.MovedTo; moved != nil {
		lines = append(lines, fmt.Sprintf("now at %s:%d", oneLine(moved.Path), moved.Line))
	}
	revisions, _, _ := list[*object.Revision](withOptionalReads(ctx), c, "", nil) // the subject is optional
	for _, r := range revisions {
		if r.Spec.Commit == o.Commit {
			lines = append(lines, fmt.Sprintf("%s, %s", quoted(r.Spec.Subject), ago(r.Spec.CommitTime.Time, now)))
		}
	}
	if len(o.Chain) > 1 {
		declared := o.Chain[len(o.Chain)-1]
		name := strings.ToLower(declared.Kind) + "/" + declared.Name
		lines = append(lines, fmt.Sprintf("via its owner %s", name))
	}
	if o.Latest != "" {
		lines = append(lines,
			"that commit introduced the Pod template; the manifest last changed in "+shortCommit(o.Latest))
	}
	return lines
}
