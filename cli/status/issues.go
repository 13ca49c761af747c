package status

import (
	"context"
	"net/url"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// Issue is a Service that is not exposed as declared, or an ExternalSecret whose last refresh has failed.
type Issue struct {
	Namespace   string       `json:"namespace"`
	Name        string       `json:"name"`
	Reason      string       `json:"reason"`
	RefreshTime *metav1.Time `json:"refreshTime,omitempty"` // an ExternalSecret's last successful refresh
}

// serviceIssues lists the Services that are not exposed as declared.
func serviceIssues(services []*corev1.Service) (issues []Issue) {
	for _, svc := range services {
		if symptom := health.ServiceSymptom(svc); symptom != nil {
			issues = append(issues, Issue{Namespace: svc.Namespace, Name: svc.Name, Reason: reasonOf(symptom)})
		}
	}
	slices.SortFunc(issues, func(a, b Issue) int { return a.ref("Service").Compare(b.ref("Service")) })
	return issues
}

func (i Issue) ref(kind string) health.Ref {
	return health.Ref{Kind: kind, Namespace: i.Namespace, Name: i.Name}
}

func (p *printer) services(issues []Issue) []output.Cell {
	if len(issues) == 0 {
		return nil
	}
	cells := cellsOf(issues, shownItems, "", func(i Issue) output.Cell {
		return output.Yellow.Cell(knownAs[*corev1.Service](p.find, i.Namespace+"/"+i.Name) + ": " + i.Reason)
	})
	return append(output.PlainCells(display.Plural(len(issues), "Service")+" not exposed as declared"), cells...)
}

// readSecretIssues returns nothing if the server is too old for ExternalSecrets, or if the user may not list them.
func (r *reader) readSecretIssues(ctx context.Context) error {
	all, _, err := client.List[*esapi.ExternalSecret](ctx, r.client, r.input.namespace, r.query)
	for _, e := range all {
		if symptom := health.ExternalSecretSymptom(e); symptom != nil {
			issue := Issue{e.Namespace, e.Name, reasonOf(symptom), e.Status.RefreshTime}
			r.input.secretIssues = append(r.input.secretIssues, issue)
		}
	}
	return client.FirstUnexpected(err)
}

// secretIssueReason names an ExternalSecret that fails, or returns "".
func secretIssueReason(issues []Issue) string {
	if len(issues) == 0 {
		return ""
	}
	return "ExternalSecret " + issues[0].Namespace + "/" + issues[0].Name + " cannot be refreshed"
}

func secretCells(issues []Issue) []output.Cell {
	return cellsOf(issues, shownItems, "mainstay get externalsecrets -A", func(i Issue) output.Cell {
		return output.Yellow.Cell("ExternalSecret " + i.Namespace + "/" + i.Name + ": " + i.Reason)
	})
}

// CustomResource says whether anything in the cluster reads a custom resource.
type CustomResource struct {
	Name    string `json:"name"` // name of the CustomResourceDefinition
	Objects int    `json:"objects"`
	// Readers lists the service accounts that may read the objects, as namespace/name. It includes only accounts that
	// running Pods use.
	Readers []string `json:"readers"`
}

// readCustomResources returns nil if the server is too old to support custom resources, or if the user lacks permission
// to see them.
func readCustomResources(ctx context.Context, c *client.Client, query url.Values) (all []CustomResource, err error) {
	err = c.Get(ctx, client.Request{Path: "/mainstay/v1/custom-resources", Query: query}, &all)
	return all, client.FirstUnexpected(err)
}

// customResourceCells describes the custom resources that have objects. Resources that no Pod can read come first, and
// are omitted if Mainstay reads them itself.
func customResourceCells(all []CustomResource) []output.Cell {
	isUnread := func(r CustomResource) bool { return len(r.Readers) == 0 }
	all = without(all, func(r CustomResource) bool {
		return r.Objects == 0 || isUnread(r) && decode.IsReadByMainstay(r.Name)
	})
	all = preferring(all, isUnread)
	return cellsOf(all, shownItems, "mainstay status -o yaml", func(r CustomResource) output.Cell {
		text := output.OneLine(r.Name) + ": " + display.Plural(r.Objects, "object")
		if isUnread(r) {
			return output.Yellow.Cell(text + " · not readable by any running Pod")
		}
		return output.Plain(text + " · readable by Pods of " + output.OneLine(display.FirstFew(r.Readers)))
	})
}
