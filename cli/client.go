package cli

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	k8sversion "k8s.io/apimachinery/pkg/version"
	"k8s.io/client-go/rest"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

const (
	acceptJSON  = "application/json"
	acceptTable = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json"

	// responseTimeout is long enough for a plan of thousands of objects on a busy server, and short enough that the
	// command does not seem to hang.
	responseTimeout = 60 * time.Second
)

// client talks to a cluster's API servers. It sends each request to the server that responded last.
type client struct {
	httpClient   *http.Client
	config       *rest.Config // httpClient's configuration; exec and port-forward open their own connections
	servers      []*url.URL   // never empty; the server of the kubeconfig's current context comes first
	current      atomic.Int32 // index into servers, modulo len(servers)
	kubeconfig   string
	namespace    string
	listAllCache listAllPermission
	localAdmin   *rest.Config // opens sessions as root on a server; nil for everybody else

	// unverified is set until the client has checked that the server is a Mainstay server.
	unverified atomic.Bool
}

// request is one request to the API.
type request struct {
	method string // GET if empty
	path   string
	query  url.Values
	accept string // JSON if empty
	body   any    // sent as JSON
}

// apiError is an API response that reports an error.
type apiError struct {
	code   int
	status metav1.Status
	text   string
}

func (apiErr apiError) Error() string { return apiErr.text }

func isNotFound(err error) bool { return hasCode(err, http.StatusNotFound) }
func isGone(err error) bool     { return hasCode(err, http.StatusGone) }

func hasCode(err error, code int) bool {
	var apiErr apiError
	return errors.As(err, &apiErr) && apiErr.code == code
}

// get sends r and decodes the JSON response into out.
func (c *client) get(ctx context.Context, r request, out any) error {
	timeout := fmt.Errorf("no response from %s within %s", c.server().Host, responseTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, responseTimeout, timeout)
	defer cancel()
	data, err := c.getRaw(ctx, r)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(data, out); err != nil {
		return fmt.Errorf("unexpected response from %s to %s (is it a Mainstay server?): %w",
			c.server().Host, r.path, err)
	}
	return nil
}

// getRaw sends r and returns the whole response.
func (c *client) getRaw(ctx context.Context, r request) ([]byte, error) {
	body, err := c.stream(ctx, r)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	data, err := io.ReadAll(body)
	if err != nil {
		return nil, c.transportError(ctx, err)
	}
	return data, nil
}

// server returns the address of the server that requests go to now.
func (c *client) server() *url.URL { return c.servers[int(c.current.Load())%len(c.servers)] }

// useNextServer sends the next request to another server, if there is one.
func (c *client) useNextServer() { c.current.Add(1) }

// stream sends r and returns the response's body, which may be an unbounded stream. The caller must close the body. If
// a server does not respond, or is unavailable, stream tries the others. If all fail, it returns the first server's
// error.
func (c *client) stream(ctx context.Context, r request) (io.ReadCloser, error) {
	if c.unverified.Load() {
		if err := c.checkMainstay(ctx); err != nil {
			return nil, err
		}
		c.unverified.Store(false)
	}
	if err := c.checkOptionalRead(ctx, r); err != nil {
		return nil, err
	}
	if c.localAdmin != nil && r.method == "" {
		r = withoutQuorum(r)
	}
	var firstErr error
	for range c.servers {
		index := c.current.Load()
		body, err := c.send(ctx, r)
		if err == nil || ctx.Err() != nil || !isUnavailable(err) {
			return body, err
		}
		if firstErr == nil {
			firstErr = err
		}
		c.current.CompareAndSwap(index, index+1)
	}
	if len(c.servers) > 1 {
		firstErr = explain(firstErr, "%s\nThe cluster's other servers are also unreachable.", firstErr)
	}
	return nil, firstErr
}

// checkMainstay returns an error if the server is a Kubernetes API server rather than a Mainstay server. It has no
// timeout of its own, because a credential plugin can be slow.
func (c *client) checkMainstay(ctx context.Context) error {
	body, err := c.send(ctx, request{path: "/version"})
	if netErr := net.Error(nil); errors.As(err, &netErr) && netErr.Timeout() && len(c.servers) == 1 {
		return err // the next request might be faster, and would reach an unchecked server
	}
	if err != nil {
		return context.Cause(ctx) // nil unless ctx is done: the next request reports other errors better
	}
	defer body.Close()
	var version k8sversion.Info
	if json.NewDecoder(body).Decode(&version) != nil {
		return context.Cause(ctx) // if the response was cut short, the check has to be repeated
	}
	if strings.Contains(version.GitVersion, "+mainstay") {
		return nil
	}
	return fmt.Errorf("%s points to %s, which is a Kubernetes cluster (%s), not a Mainstay cluster\n%s",
		c.kubeconfig, c.server().Host, oneLine(version.GitVersion), noClusterHint())
}

// isUnavailable reports whether err is specific to this server, so that another server is worth trying.
func isUnavailable(err error) bool {
	var apiErr apiError
	if !errors.As(err, &apiErr) {
		return true
	}
	switch apiErr.code {
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	}
	return false
}

// send sends r to the current server, without failover.
func (c *client) send(ctx context.Context, r request) (io.ReadCloser, error) {
	req, err := c.newRequest(ctx, r)
	if err != nil {
		return nil, err
	}
	resp, err := c.httpClient.Do(req)
	if err != nil {
		return nil, c.transportError(ctx, err)
	}
	if resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusCreated { // a review is "created"
		return resp.Body, nil
	}
	defer resp.Body.Close()
	return nil, c.errorFromResponse(resp)
}

func (c *client) newRequest(ctx context.Context, r request) (*http.Request, error) {
	var body io.Reader
	if r.body != nil {
		data, err := json.Marshal(r.body)
		if err != nil {
			return nil, fmt.Errorf("encode the request to %s: %w", r.path, err)
		}
		body = bytes.NewReader(data)
	}
	target := c.server().JoinPath(r.path)
	target.RawQuery = r.query.Encode()
	method := r.method
	if method == "" {
		method = http.MethodGet
	}
	req, err := http.NewRequestWithContext(ctx, method, target.String(), body)
	if err != nil {
		return nil, fmt.Errorf("create request for %s: %w", target, err)
	}
	req.Header.Set("Accept", acceptJSON)
	if r.accept != "" {
		req.Header.Set("Accept", r.accept)
	}
	if body != nil {
		req.Header.Set("Content-Type", acceptJSON)
	}
	return req, nil
}

// maxErrorBytes limits how much of an error response is read.
const maxErrorBytes = 1 << 20

// errorFromResponse converts an error response to an apiError. For 401 and 403, the error includes a remedy.
func (c *client) errorFromResponse(resp *http.Response) error {
	data, err := io.ReadAll(io.LimitReader(resp.Body, maxErrorBytes))
	if err != nil {
		return c.transportError(resp.Request.Context(), err)
	}
	apiErr := apiError{code: resp.StatusCode}
	if json.Unmarshal(data, &apiErr.status) != nil || apiErr.status.Message == "" {
		apiErr.status.Message = oneLine(string(data))
	}
	switch {
	case apiErr.code == http.StatusUnauthorized:
		apiErr.text = c.unauthorizedText(resp.Request, apiErr.status.Message)
	case apiErr.code == http.StatusForbidden:
		apiErr.text = c.explainForbidden(apiErr.status)
	case apiErr.status.Message != "":
		apiErr.text = apiErr.status.Message
	default:
		apiErr.text = fmt.Sprintf("server %s responded with %s to %s",
			c.server().Host, resp.Status, resp.Request.URL.Path)
	}
	return apiErr
}

// transportError wraps a transport error with an explanation and a remedy.
func (c *client) transportError(ctx context.Context, err error) error {
	var unknownCA x509.UnknownAuthorityError
	var hostnameErr x509.HostnameError
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.As(err, &unknownCA):
		const text = "the server at %s does not match %s: its certificate was issued by another CA\n" +
			"If its data directory was recreated, use the new kubeconfig from that directory."
		return explain(err, text, c.server().Host, c.kubeconfig)
	case errors.As(err, &hostnameErr):
		const text = "the server's certificate is not valid for %s: %s"
		return explain(err, text, c.server().Host, hostnameErr.Error())
	}
	var wrapped *url.Error
	if errors.As(err, &wrapped) {
		err = wrapped.Err
	}
	if pluginErr := c.pluginFailure(err); pluginErr != nil {
		return pluginErr
	}
	const text = "cannot connect to the server at %s: %s\nIs `mainstay up` running there? The address is from %s."
	return explain(err, text, c.server().Host, err, c.kubeconfig)
}

// apiPath returns the API path of an object of kind k. Without a name, the path lists the objects in the namespace, or
// in all namespaces if namespace is also empty.
func apiPath(k object.Kind, namespace, name string) string {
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

// list returns all objects of type T in a namespace, or in all of them if namespace is "", and the list's resource
// version.
func list[T object.Object](ctx context.Context, c *client, namespace string, query url.Values) ([]T, string, error) {
	var response struct {
		metav1.ListMeta `json:"metadata"`
		Items           []T `json:"items"`
	}
	err := c.getList(ctx, request{path: apiPath(object.KindFor[T](), namespace, ""), query: query}, &response)
	return response.Items, response.ResourceVersion, err
}

// getList is like get for a list. The list is empty if the cluster does not serve the kind yet. That happens while some
// servers have not been upgraded.
func (c *client) getList(ctx context.Context, r request, response any) error {
	if err := c.get(ctx, r, response); !isNotFound(err) {
		return err
	}
	return nil
}

// rawList is a list whose items have not been decoded.
type rawList struct {
	metav1.ListMeta `json:"metadata"`
	Items           []json.RawMessage `json:"items"`
}

// listKind is like list for a kind known only at run time.
func listKind(
	ctx context.Context, c *client, kind object.Kind, namespace string, query url.Values,
) ([]object.Object, error) {
	var response rawList
	if err := c.getList(ctx, request{path: apiPath(kind, namespace, ""), query: query}, &response); err != nil {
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

// getObject returns one object.
func getObject[T object.Object](ctx context.Context, c *client, namespace, name string) (T, error) {
	k := object.KindFor[T]()
	obj := k.New().(T)
	return obj, c.get(ctx, request{path: apiPath(k, namespace, name)}, obj)
}

// exists reports whether any namespace has an object of kind k that matches query, which may be nil. It reports false
// if the user lacks permission to list across namespaces.
func (c *client) exists(ctx context.Context, k object.Kind, query url.Values) (bool, error) {
	var response rawList
	params := url.Values{"limit": {"1"}}
	maps.Copy(params, query)
	err := c.get(withOptionalReads(ctx), request{path: apiPath(k, "", ""), query: params}, &response)
	return len(response.Items) > 0, ignoreForbidden(err)
}

// checkNamespace returns a negative result if the client's namespace does not exist. The default namespace always
// exists.
func (c *client) checkNamespace(ctx context.Context) error {
	if c.namespace == metav1.NamespaceDefault {
		return nil
	}
	_, err := getObject[*corev1.Namespace](withOptionalReads(ctx), c, "", c.namespace)
	if isNotFound(err) {
		return Negativef("namespace %q not found", c.namespace)
	}
	return ignoreForbidden(err)
}
