package nodeproto

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto/transport"
)

const (
	// requestTimeout bounds one attempt at one server. A long poll gets its Wait in addition.
	requestTimeout = 10 * time.Second
	// maxResponseBytes bounds the size of a response. 110 Pods with everything they refer to are far smaller.
	maxResponseBytes = 256 << 20
	// maxErrorResponseBytes bounds how much of an error response is read.
	maxErrorResponseBytes = 64 << 10
	// connectTimeout bounds the time to connect to one server. A node is marked unreachable after 20 s, so the agent
	// must have reached another server before that.
	connectTimeout = 3 * time.Second
	// maxRebalanceInterval is the longest time that a client stays pinned to a server before it chooses one at random
	// again. After a rolling restart, all clients may have ended up with the first server; within this time they are
	// spread evenly again. Each switch opens a new connection.
	maxRebalanceInterval = time.Hour
)

// NodesResource is the resource that the protocol's API errors name.
var NodesResource = schema.GroupResource{Resource: "nodes"}

// ErrUnknownCA means that this node does not trust the CA of the server's certificate: the server belongs to another
// cluster, or the cluster's CA was rotated while this node was offline.
var ErrUnknownCA = errors.New("the server's certificate is signed by a CA that this node does not trust; " +
	"if the cluster's CA was rotated while the agent was offline, " +
	"create a token on a server (mainstay token create --role agent) and start the agent with --token; " +
	"containers keep running")

// errServerTooOld means that the server does not support the protocol of package transport yet.
var errServerTooOld = errors.New("the server is too old for this agent: upgrade the servers first")

// errNoServers means that the agent's configuration has no server.
var errNoServers = errors.New("no server address is configured")

// Client calls the servers of a cluster. It stays pinned to one server as long as that server responds, but chooses
// again at a random time within an hour. This spreads the clients of a failed server over the others, and gives a
// recovered server its share again. Calls in progress are not moved. A failed call is retried once on every other
// server; further retries are up to the caller. A Client is safe for concurrent use.
type Client struct {
	seeds []string // base URLs as configured
	http  *http.Client

	mu          sync.Mutex
	servers     []string  // base URLs of all known servers, in the order in which they are tried; guarded by mu
	pinned      bool      // the first server has responded; guarded by mu
	rebalanceAt time.Time // when to choose a server again; guarded by mu
}

// New returns a client for servers given as host:port. It calls config for the TLS settings of each new connection.
func New(servers []string, config func() *tls.Config) *Client {
	return NewWithTransport(NewTransport(config), servers...)
}

// NewTransport returns the transport that agents use to reach servers. It calls config for the TLS settings of each new
// connection.
func NewTransport(config func() *tls.Config) *transport.Transport {
	return &transport.Transport{Dial: func(ctx context.Context, address string) (net.Conn, error) {
		return dial(ctx, address, config().Clone())
	}}
}

func dial(ctx context.Context, address string, config *tls.Config) (net.Conn, error) {
	config.NextProtos = []string{transport.Protocol}
	errTimeout := fmt.Errorf("%s did not finish the TLS handshake within %s", address, connectTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, connectTimeout, errTimeout)
	defer cancel()
	conn, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", address)
	unknown := new(x509.UnknownAuthorityError)
	switch {
	case errors.As(err, unknown):
		return nil, fmt.Errorf("%s: %w", address, ErrUnknownCA)
	case err != nil && strings.HasSuffix(err.Error(), "no application protocol"): // the alert has no type of its own
		return nil, fmt.Errorf("%s: %w", address, errServerTooOld)
	}
	return conn, err
}

// NewWithTransport is like New but uses the given transport, which may be in-process.
func NewWithTransport(transport http.RoundTripper, servers ...string) *Client {
	c := &Client{http: &http.Client{Transport: transport}, seeds: baseURLs(servers)}
	c.servers = shuffled(c.seeds)
	return c
}

func baseURLs(servers []string) (urls []string) {
	for _, server := range servers {
		if !strings.Contains(server, "://") {
			server = "https://" + server
		}
		urls = append(urls, strings.TrimSuffix(server, "/"))
	}
	return urls
}

func shuffled(urls []string) []string {
	urls = slices.Clone(urls)
	rand.Shuffle(len(urls), func(i, j int) { urls[i], urls[j] = urls[j], urls[i] })
	return urls
}

// SetServers replaces the client's server list with the list that a server has sent, and reports whether the set of
// servers changed. The configured servers stay at the end of the list, because this node may depend on an address that
// no server knows about.
func (c *Client) SetServers(servers []string) (changed bool) {
	if len(servers) == 0 {
		return false
	}
	all := shuffled(baseURLs(servers))
	all = lists.AppendNew(all, c.seeds...)
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.Equal(slices.Sorted(slices.Values(c.servers)), slices.Sorted(slices.Values(all))) {
		return false
	}
	if index := slices.Index(all, c.servers[0]); c.pinned && index > 0 {
		all = slices.Insert(slices.Delete(all, index, index+1), 0, c.servers[0])
	} else if index < 0 {
		c.pinned = false
	}
	c.servers = all
	return true
}

// currentServer returns the server to try next, and the number of servers.
func (c *Client) currentServer() (url string, count int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.servers) == 0 {
		return "", 0
	}
	return c.servers[0], len(c.servers)
}

// recordResult records whether a server has responded; a nil err means success. A server that failed moves to the end
// of the list.
func (c *Client) recordResult(url string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.servers[0] != url {
		return // another call has already moved on from this server
	}
	if err == nil && !c.pinned {
		c.rebalanceAt = time.Now().Add(rand.N(maxRebalanceInterval))
	}
	c.pinned = err == nil
	if !c.pinned {
		c.servers = append(slices.Clone(c.servers[1:]), url)
	}
}

// rebalance moves a random server to the front once c.rebalanceAt has passed. The current server then comes second.
func (c *Client) rebalance() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.pinned || time.Now().Before(c.rebalanceAt) {
		return
	}
	index := rand.IntN(len(c.servers))
	chosen := c.servers[index]
	c.servers = slices.Insert(slices.Delete(slices.Clone(c.servers), index, index+1), 0, chosen)
	c.pinned = false
}

// Register registers the node. The error is apierrors.IsConflict if the server belongs to another cluster.
func (c *Client) Register(ctx context.Context, r Registration) (RegisterResponse, error) {
	return call[RegisterResponse](ctx, c, PathRegister, r, requestTimeout)
}

// Pods waits up to r.Wait for a difference between r.Have and the Pods that should run on the node. If the error is
// apierrors.IsNotFound or IsConflict, the server does not know the node, and the agent must register again.
func (c *Client) Pods(ctx context.Context, r PodsRequest) (PodsResponse, error) {
	return call[PodsResponse](ctx, c, PathPods, r, r.Wait.Duration+requestTimeout)
}

// Report sends r. A nil error means that all of r is stored durably.
func (c *Client) Report(ctx context.Context, r Report) error {
	_, err := call[struct{}](ctx, c, PathReport, r, requestTimeout)
	return err
}

// Config fetches the ConfigMaps and Secrets that a Pod refers to. Its errors never contain their values.
func (c *Client) Config(ctx context.Context, r ConfigRequest) (ConfigResponse, error) {
	return call[ConfigResponse](ctx, c, PathConfig, r, requestTimeout)
}

// PullSecrets fetches the Secrets for an image pull. Its errors never contain their values. The error is
// apierrors.IsNotFound if the server is too old to support pull Secrets, in which case no Pod has imagePullSecrets.
func (c *Client) PullSecrets(ctx context.Context, r PullRequest) (PullResponse, error) {
	return call[PullResponse](ctx, c, PathPull, r, requestTimeout)
}

// Events sends Events. After an error, the same Events may be sent again.
func (c *Client) Events(ctx context.Context, e Events) error {
	_, err := call[struct{}](ctx, c, PathEvents, e, requestTimeout)
	return err
}

// call sends a request to the current server, and fails over to the other servers in turn until one responds. A 4xx
// status counts as a response, but a 5xx status does not.
func call[Response any](
	ctx context.Context, c *Client, path string, request any, timeout time.Duration,
) (Response, error) {
	var response Response
	body, err := json.Marshal(request)
	if err != nil {
		return response, fmt.Errorf("encode request for %s: %w", path, err)
	}
	err = errNoServers
	var tried []string
	c.rebalance()
	_, servers := c.currentServer()
	for range servers {
		server, _ := c.currentServer()
		err = c.post(ctx, server+path, body, &response, timeout)
		switch {
		case err == nil || !shouldFailOver(err):
			c.recordResult(server, nil)
			return response, err
		case ctx.Err() != nil:
			return response, err
		}
		c.recordResult(server, err)
		tried = append(tried, server)
	}
	return response, explainUnreachable(tried, err)
}

// explainUnreachable wraps err with the servers that were tried and with advice on what to check. It returns err
// unchanged if a server did respond, or if err already explains the cause.
func explainUnreachable(tried []string, err error) error {
	var status apierrors.APIStatus
	if len(tried) == 0 || errors.As(err, &status) || errors.Is(err, ErrUnknownCA) || errors.Is(err, errServerTooOld) {
		return err
	}
	return fmt.Errorf("tried %s: %w: check that a server is running there (mainstay server list on that host), "+
		"and that its port is reachable from this node (mainstay up needs --listen 0.0.0.0:7443)",
		strings.Join(tried, ", "), err)
}

// shouldFailOver reports whether the request should be tried with another server after this error.
func shouldFailOver(err error) bool {
	var status apierrors.APIStatus
	return !errors.As(err, &status) || status.Status().Code >= http.StatusInternalServerError
}

// rawResponse is a response that is not decoded.
type rawResponse []byte

// post sends a request to one server and decodes its response.
func (c *Client) post(ctx context.Context, url string, body []byte, response any, timeout time.Duration) error {
	errTimeout := fmt.Errorf("%s did not respond within %s", url, timeout)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, errTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("create request for %s: %w", url, err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.http.Do(req)
	if err != nil {
		return causeOr(ctx, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode >= http.StatusBadRequest {
		return responseError(url, resp)
	}
	if resp.StatusCode == http.StatusNoContent {
		return nil
	}
	raw, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	if err != nil {
		return fmt.Errorf("read response from %s: %w", url, causeOr(ctx, err))
	}
	if body, ok := response.(*rawResponse); ok {
		*body = raw
		return nil
	}
	if len(raw) > 0 && json.Unmarshal(raw, response) != nil {
		return fmt.Errorf("cannot decode the response from %s", url) // the decoder's error may quote secrets
	}
	return nil
}

// causeOr returns the reason why ctx ended, or err if ctx is still live.
func causeOr(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

// responseError converts an error response into an error. It quotes the body only if the body is a metav1.Status.
func responseError(url string, resp *http.Response) error {
	raw, _ := io.ReadAll(io.LimitReader(resp.Body, maxErrorResponseBytes)) // a partial body is not a Status, see below
	var status metav1.Status
	if json.Unmarshal(raw, &status) == nil && status.Kind == "Status" {
		status.Code = int32(resp.StatusCode)
		return fmt.Errorf("%s: %w", url, &apierrors.StatusError{ErrStatus: status})
	}
	unknown := apierrors.NewGenericServerResponse(resp.StatusCode, http.MethodPost, NodesResource, "", "", 0, true)
	return fmt.Errorf("%s: %w", url, unknown)
}
