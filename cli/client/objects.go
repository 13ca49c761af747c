package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/cause"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Path returns the API path of an object of kind k. Without a name, the path lists the objects in the namespace, or
// in all namespaces if namespace is also empty.
func Path(k object.Kind, namespace, name string) string {
	path := "/apis/" + k.Group + "/" + k.Version
	if k.Group == "" {
		path = "/api/" + k.Version
	}
	if k.Namespaced && namespace != "" {
		path += "/namespaces/" + url.PathEscape(namespace)
	}
	path += "/" + k.Resource
	if name != "" {
		path += "/" + url.PathEscape(name)
	}
	return path
}

// List returns all objects of type T in a namespace, or in all of them if namespace is "", and the list's resource
// version.
func List[T object.Object](ctx context.Context, c *Client, namespace string, query url.Values) ([]T, string, error) {
	var response struct {
		metav1.ListMeta `json:"metadata"`
		Items           []T `json:"items"`
	}
	err := c.getList(ctx, Request{Path: Path(object.KindFor[T](), namespace, ""), Query: query}, &response)
	return response.Items, response.ResourceVersion, err
}

// getList is like get for a list. The list is empty if the cluster does not serve the kind yet. That happens while some
// servers have not been upgraded.
func (c *Client) getList(ctx context.Context, r Request, response any) error {
	if err := c.Get(ctx, r, response); !IsNotFound(err) {
		return err
	}
	return nil
}

// RawList is a list whose items have not been decoded.
type RawList struct {
	metav1.ListMeta `json:"metadata"`
	Items           []json.RawMessage `json:"items"`
}

// ListKind is like list for a kind known only at run time.
func ListKind(
	ctx context.Context, c *Client, kind object.Kind, namespace string, query url.Values,
) ([]object.Object, error) {
	var response RawList
	if err := c.getList(ctx, Request{Path: Path(kind, namespace, ""), Query: query}, &response); err != nil {
		return nil, err
	}
	objects := make([]object.Object, len(response.Items))
	for i, item := range response.Items {
		objects[i] = kind.New()
		if err := json.Unmarshal(item, objects[i]); err != nil {
			return nil, fmt.Errorf("read the list of %s: %w", kind.Resource, err)
		}
	}
	return objects, nil
}

// Get returns one object.
func Get[T object.Object](ctx context.Context, c *Client, namespace, name string) (T, error) {
	k := object.KindFor[T]()
	obj := k.New().(T)
	return obj, c.Get(ctx, Request{Path: Path(k, namespace, name)}, obj)
}

// Cluster returns the cluster's Cluster object, or an empty one if there is none yet.
func Cluster(ctx context.Context, c *Client, query url.Values) (object.Cluster, error) {
	clusters, _, err := List[*object.Cluster](ctx, c, "", query)
	if err != nil || len(clusters) == 0 {
		return object.Cluster{}, err
	}
	return *clusters[0], nil
}

// Exists reports whether any namespace has an object of kind k that matches query, which may be nil. It reports false
// if the user lacks permission to list across namespaces.
func (c *Client) Exists(ctx context.Context, k object.Kind, query url.Values) (bool, error) {
	var response RawList
	params := url.Values{"limit": {"1"}}
	maps.Copy(params, query)
	err := c.Get(WithOptionalReads(ctx), Request{Path: Path(k, "", ""), Query: params}, &response)
	return len(response.Items) > 0, IgnoreForbidden(err)
}

// CheckNamespace returns a negative result if the client's namespace does not exist. The default namespace always
// exists.
func (c *Client) CheckNamespace(ctx context.Context) error {
	if c.Namespace == metav1.NamespaceDefault {
		return nil
	}
	_, err := Get[*corev1.Namespace](WithOptionalReads(ctx), c, "", c.Namespace)
	if IsNotFound(err) {
		return command.Negativef("namespace %q not found", c.Namespace)
	}
	return IgnoreForbidden(err)
}

// ExplainNotFound turns a 404 for an object into a negative result. It returns other errors unchanged.
func (c *Client) ExplainNotFound(ctx context.Context, k object.Kind, name string, err error) error {
	if IsNotFound(err) {
		return command.Negativef("%s", c.NotFoundText(ctx, k, name))
	}
	return err
}

// NotFoundText says that the object does not exist. If another namespace has an object of that name, the text suggests
// that namespace, because users often copy names from the output of --all-namespaces.
func (c *Client) NotFoundText(ctx context.Context, k object.Kind, name string) string {
	text := fmt.Sprintf("%s %q not found", strings.ToLower(k.Kind), name)
	if !k.Namespaced {
		return text
	}
	text += " in namespace " + c.Namespace
	var found metav1.PartialObjectMetadataList
	query := url.Values{"fieldSelector": {"metadata.name=" + name}}
	if c.Get(ctx, Request{Path: Path(k, "", ""), Query: query}, &found) == nil && len(found.Items) > 0 {
		return text + fmt.Sprintf("; did you mean -n %s?", found.Items[0].Namespace)
	}
	if k.Kind != "Pod" {
		return text
	}
	for _, workload := range slices.Backward(object.Workloads()) { // a Deployment before its ReplicaSets
		var found metav1.PartialObjectMetadata
		if c.Get(ctx, Request{Path: Path(workload, c.Namespace, name)}, &found) == nil {
			return text + fmt.Sprintf("; did you mean %s/%s?", workload.Singular(), name)
		}
	}
	return text
}

const HealthPath = "/mainstay/v1/health"

// ErrHealthUnsupported means that the server is older than the health API.
var ErrHealthUnsupported = errors.New("the server does not report health")

// ReadHealth returns the health of what the user may read: in one namespace, or in all if it is "". The request needs
// no quorum: see Report.Stale. The error wraps ErrHealthUnsupported if the server is too old, and is a 403 if the user
// may read nothing. Texts in the report must pass through OneLine before they are printed.
func ReadHealth(ctx context.Context, c *Client, namespace string) (health.Report, error) {
	var report health.Report
	if err := c.Get(ctx, HealthRequest(namespace), &report); err != nil {
		return health.Report{}, c.ExplainHealthError(err)
	}
	return report, c.CheckReport(report)
}

func HealthRequest(namespace string) Request {
	r := Request{Path: HealthPath, Query: url.Values{}}
	if namespace != "" {
		r.Query.Set("namespace", namespace)
	}
	return r
}

// CheckReport returns an error unless a report has a known state. Anything else would count as not failing.
func (c *Client) CheckReport(report health.Report) error {
	if report.State != health.Healthy && report.State != health.Progressing && !report.State.IsFailing() {
		return fmt.Errorf("the server %s reports the unknown state %q: compare the versions with `mainstay version`",
			c.Server().Host, report.State)
	}
	return nil
}

// ExplainHealthError recognizes a missing namespace and an older server. An older server responds with 404, or with
// 403 if no role of the user allows the unknown path.
func (c *Client) ExplainHealthError(err error) error {
	var apiErr apiError
	switch {
	case !errors.As(err, &apiErr):
		return err
	case IsNotFound(err) && apiErr.status.Details != nil && apiErr.status.Details.Name != "":
		return command.Negativef("namespace %q not found", apiErr.status.Details.Name)
	case IsNotFound(err), IsForbidden(err) && forbiddenCause(apiErr.status).Type == cause.RequestDenied:
		const text = "the server %s is too old to report health: upgrade it, or use `mainstay status`"
		return command.Explain(ErrHealthUnsupported, text, c.Server().Host)
	}
	return err
}

// Table returns the server's table of one object or, if name is "", of the objects that query selects.
func (c *Client) Table(
	ctx context.Context, k object.Kind, namespace, name string, query url.Values,
) (*metav1.Table, error) {
	table := &metav1.Table{}
	return table, c.Get(ctx, Request{Path: Path(k, namespace, name), Query: query, Accept: AcceptTable}, table)
}
