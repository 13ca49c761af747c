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
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/mainstay-cluster/mainstay/object"
)

const (
	acceptJSON  = "application/json"
	acceptTable = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json"

	// answerTimeout is long enough for a plan of thousands of objects on a busy server, and short enough that the
	// command does not seem to hang.
	answerTimeout = 60 * time.Second
)

// client talks to one of a cluster's API servers: the one that answered last.
type client struct {
	web        *http.Client
	config     *rest.Config // what web was made from; sessions need connections of their own
	servers    []*url.URL   // at least one; the first is that of the kubeconfig's current context
	current    atomic.Int32 // index in servers, modulo their number
	kubeconfig string
	namespace  string
	listsAll   listsAll

	// check fails if the cluster is not one of Mainstay's. It is nil if the kubeconfig is certainly for Mainstay.
	check func() error
}

// request is one request to the API.
type request struct {
	method string // GET if empty
	path   string
	query  url.Values
	accept string // JSON if empty
	body   any    // sent as JSON
}

// failure is an answer of the API that reports an error.
type failure struct {
	code   int
	status metav1.Status
	text   string
}

func (f failure) Error() string { return f.text }

func isNotFound(err error) bool { return hasCode(err, http.StatusNotFound) }
func isGone(err error) bool     { return hasCode(err, http.StatusGone) }

func hasCode(err error, code int) bool {
	var f failure
	return errors.As(err, &f) && f.code == code
}

// get sends r and decodes the JSON answer into out.
func (c *client) get(ctx context.Context, r request, out any) error {
	late := fmt.Errorf("no answer from %s within %s", c.server().Host, answerTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, answerTimeout, late)
	defer cancel()
	data, err := c.read(ctx, r)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(data, out); err != nil {
		return fmt.Errorf("%s did not answer %s as a Mainstay server does: %w", c.server().Host, r.path, err)
	}
	return nil
}

// read sends r and returns the whole answer.
func (c *client) read(ctx context.Context, r request) ([]byte, error) {
	body, err := c.open(ctx, r)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	data, err := io.ReadAll(body)
	if err != nil {
		return nil, c.explain(ctx, err)
	}
	return data, nil
}

// server returns the address of the server that requests go to now.
func (c *client) server() *url.URL { return c.servers[int(c.current.Load())%len(c.servers)] }

// open sends r and returns the answer's body, which may be endless. The caller must close it. If a server does not
// answer, or is unavailable, open tries the others. If all fail, it returns the first server's error.
func (c *client) open(ctx context.Context, r request) (io.ReadCloser, error) {
	if c.check != nil {
		if err := c.check(); err != nil {
			return nil, err
		}
	}
	if err := c.checkProbe(ctx, r); err != nil {
		return nil, err
	}
	var first error
	for range c.servers {
		asked := c.current.Load()
		body, err := c.ask(ctx, r)
		if err == nil || ctx.Err() != nil || !isUnavailable(err) {
			return body, err
		}
		if first == nil {
			first = err
		}
		c.current.CompareAndSwap(asked, asked+1)
	}
	if len(c.servers) > 1 {
		first = advice{fmt.Sprintf("%s\nThe cluster's other servers do not answer either.", first), first}
	}
	return nil, first
}

// checkMainstay returns an error if the server is not a Mainstay server but, for example, a Kubernetes one. It returns
// nil if no server answers, because the request that follows gives a better error.
func (c *client) checkMainstay() error {
	ctx, cancel := context.WithTimeout(context.Background(), versionTimeout)
	defer cancel()
	body, err := c.ask(ctx, request{path: "/version"})
	if err != nil {
		return nil
	}
	defer body.Close()
	var version struct {
		GitVersion string `json:"gitVersion"`
	}
	if json.NewDecoder(body).Decode(&version) != nil || strings.Contains(version.GitVersion, "+mainstay") {
		return nil
	}
	return fmt.Errorf("%s leads to %s, which is a Kubernetes cluster (%s), not one of Mainstay's\n%s",
		c.kubeconfig, c.server().Host, oneLine(version.GitVersion), startHint)
}

// isUnavailable reports whether err is about this server alone, so that another one may answer.
func isUnavailable(err error) bool {
	var f failure
	if !errors.As(err, &f) {
		return true
	}
	switch f.code {
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	}
	return false
}

// ask sends r to the current server, without failover.
func (c *client) ask(ctx context.Context, r request) (io.ReadCloser, error) {
	req, err := c.newRequest(ctx, r)
	if err != nil {
		return nil, err
	}
	resp, err := c.web.Do(req)
	if err != nil {
		return nil, c.explain(ctx, err)
	}
	if resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusCreated { // a review is "created"
		return resp.Body, nil
	}
	defer resp.Body.Close()
	return nil, c.failureOf(resp)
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
	where := c.server().JoinPath(r.path)
	where.RawQuery = r.query.Encode()
	method := r.method
	if method == "" {
		method = http.MethodGet
	}
	req, err := http.NewRequestWithContext(ctx, method, where.String(), body)
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", where, err)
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

// failureOf converts an error response to a failure. If the credentials are at fault, its text says what to do.
func (c *client) failureOf(resp *http.Response) error {
	data, err := io.ReadAll(io.LimitReader(resp.Body, maxErrorBytes))
	if err != nil {
		return c.explain(resp.Request.Context(), err)
	}
	f := failure{code: resp.StatusCode}
	if json.Unmarshal(data, &f.status) != nil || f.status.Message == "" {
		f.status.Message = oneLine(string(data))
	}
	switch {
	case f.code == http.StatusUnauthorized:
		f.text = c.unauthorizedText(resp.Request, f.status.Message)
	case f.code == http.StatusForbidden:
		f.text = c.forbiddenText(f.status.Message)
	case f.status.Message != "":
		f.text = f.status.Message
	default:
		f.text = fmt.Sprintf("the server %s answered %s to %s", c.server().Host, resp.Status, resp.Request.URL.Path)
	}
	return f
}

// explain says what a transport error means and what to do about it.
func (c *client) explain(ctx context.Context, err error) error {
	var unknown x509.UnknownAuthorityError
	var name x509.HostnameError
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.As(err, &unknown):
		text := "the server at %s is not the one that %s is for: its certificate was issued by another CA\n" +
			"If its data directory was deleted and made again, use the kubeconfig that lies in it now."
		return advice{fmt.Sprintf(text, c.server().Host, c.kubeconfig), err}
	case errors.As(err, &name):
		text := "the certificate of the server is not for the address %s: %s"
		return advice{fmt.Sprintf(text, c.server().Host, name.Error()), err}
	}
	var wrapped *url.Error
	if errors.As(err, &wrapped) {
		err = wrapped.Err
	}
	if failed := c.pluginFailure(err); failed != nil {
		return failed
	}
	text := "no server answers at %s: %s\nIs `mainstay up` running there? The address is from %s."
	return advice{fmt.Sprintf(text, c.server().Host, err, c.kubeconfig), err}
}

// pathOf returns the API path of an object of kind k. Without a name, the path lists the objects in the namespace, or
// in all namespaces if that is empty too.
func pathOf(k object.Kind, namespace, name string) string {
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

// list returns all objects of type T in a namespace, or in all of them if namespace is "", and the version of the list.
func list[T object.Object](ctx context.Context, c *client, namespace string, query url.Values) ([]T, string, error) {
	var answer struct {
		metav1.ListMeta `json:"metadata"`
		Items           []T `json:"items"`
	}
	err := c.getList(ctx, request{path: pathOf(object.KindFor[T](), namespace, ""), query: query}, &answer)
	return answer.Items, answer.ResourceVersion, err
}

// getList is like get for a list. If the cluster does not know the kind yet, because not all of its servers have been
// upgraded, the list is empty.
func (c *client) getList(ctx context.Context, r request, answer any) error {
	err := c.get(ctx, r, answer)
	if f := (failure{}); errors.As(err, &f) && f.code == http.StatusNotFound {
		return nil
	}
	return err
}

// listKind is like list for a kind known only at run time.
func listKind(
	ctx context.Context, c *client, kind object.Kind, namespace string, query url.Values,
) ([]object.Object, error) {
	var answer struct {
		Items []json.RawMessage `json:"items"`
	}
	if err := c.getList(ctx, request{path: pathOf(kind, namespace, ""), query: query}, &answer); err != nil {
		return nil, err
	}
	objects := make([]object.Object, len(answer.Items))
	for i, item := range answer.Items {
		objects[i] = kind.New()
		if err := json.Unmarshal(item, objects[i]); err != nil {
			return nil, fmt.Errorf("read the list of %s: %w", kind.Resource, err)
		}
	}
	return objects, nil
}

// one returns one object.
func one[T object.Object](ctx context.Context, c *client, namespace, name string) (T, error) {
	k := object.KindFor[T]()
	obj := k.New().(T)
	return obj, c.get(ctx, request{path: pathOf(k, namespace, name)}, obj)
}

// exists reports whether any namespace has an object of kind k that matches query, which may be nil. It reports
// false to a user who may not list all namespaces.
func (c *client) exists(ctx context.Context, k object.Kind, query url.Values) (bool, error) {
	var answer struct {
		Items []json.RawMessage `json:"items"`
	}
	first := url.Values{"limit": {"1"}}
	maps.Copy(first, query)
	err := c.get(probing(ctx), request{path: pathOf(k, "", ""), query: first}, &answer)
	return len(answer.Items) > 0, unlessForbidden(err)
}

// checkNamespace returns a negative answer if the client's namespace does not exist. The default one always does.
func (c *client) checkNamespace(ctx context.Context) error {
	if c.namespace == metav1.NamespaceDefault {
		return nil
	}
	_, err := one[*corev1.Namespace](probing(ctx), c, "", c.namespace)
	if isNotFound(err) {
		return no("there is no namespace %q", c.namespace)
	}
	return unlessForbidden(err)
}
