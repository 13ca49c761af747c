package lookup

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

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

// OriginOf returns the origin of an object, or nil if neither the object nor any of its owners is declared.
func OriginOf(ctx context.Context, c *client.Client, ref Ref) (*origin, error) {
	query := url.Values{"kind": {ref.Kind.GroupKind().String()}, "name": {ref.Name}}
	if ref.Kind.Namespaced {
		query.Set("namespace", ref.Namespace)
	}
	result := &origin{}
	err := c.Get(ctx, client.Request{Path: tracePath, Query: query}, result)
	if client.IsNotFound(err) || err == nil && result.Path == "" {
		return nil, nil
	}
	return result, err
}

// Lines describes the origin, starting with the file and commit. It adds the commit's subject if the cluster still has
// the Revision. For an object that is not declared itself, it names the declared owner.
func (o *origin) Lines(ctx context.Context, c *client.Client, now time.Time) []string {
	location := output.Location(o.Path, o.Line)
	lines := []string{fmt.Sprintf("%s · commit %s by %s", location, display.ShortCommit(o.Commit),
		output.AuthorName(o.Author))}
	if o.Commit == "" && o.Latest != "" {
		lines[0] = location + " · an earlier commit that is no longer in the cluster's history"
	}
	if moved := o.MovedTo; moved != nil {
		lines = append(lines, "now at "+output.Location(moved.Path, moved.Line))
	}
	// The subject is optional.
	revisions, _, _ := client.List[*object.Revision](client.WithOptionalReads(ctx), c, "", nil)
	for _, r := range revisions {
		if r.Spec.Commit == o.Commit {
			lines = append(lines, fmt.Sprintf("%s, %s", output.Quoted(r.Spec.Subject),
				output.Ago(r.Spec.CommitTime.Time, now)))
		}
	}
	if len(o.Chain) > 1 {
		declared := o.Chain[len(o.Chain)-1]
		name := strings.ToLower(declared.Kind) + "/" + declared.Name
		lines = append(lines, fmt.Sprintf("via its owner %s", name))
	}
	if o.Latest != "" {
		lines = append(lines,
			"that commit introduced the Pod template; the manifest last changed in "+display.ShortCommit(o.Latest))
	}
	return lines
}
