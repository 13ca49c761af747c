package link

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

	"github.com/mainstay-cluster/mainstay/node/link/calls"
)

const (
	// requestTimeout bounds one attempt at one server. For a long poll, its Wait is added.
	requestTimeout = 10 * time.Second
	// maxAnswer bounds the size of an answer. 110 Pods with everything they refer to are far smaller.
	maxAnswer = 256 << 20
	// maxErrorAnswer bounds how much is read of an answer that is an error.
	maxErrorAnswer = 64 << 10
	// connectTimeout bounds the time to connect to one server. A node counts as silent after 20 s, so the agent must
	// have reached another server before that.
	connectTimeout = 3 * time.Second
	// redrawWithin is the longest time that a client stays with a server before it chooses one at random again. After a
	// rolling restart, all clients may have ended up with the first server; within this time they are spread evenly
	// again. Each change costs a connection.
	redrawWithin = time.Hour
)

// NodesResource is the resource that the protocol's API errors name.
var NodesResource = schema.GroupResource{Resource: "nodes"}

// ErrAuthority means that this node does not trust the CA of the server's certificate: the server belongs to another
// cluster, or the cluster's CA was rotated while this node was away.
var ErrAuthority = errors.New("the server's certificate is of an authority that this node does not know; " +
	"if the cluster's authority was rotated while the agent was away, " +
	"make a token on a server (mainstay token create --role agent) and start the agent with --token; " +
	"containers keep running")

// errOlder means that the server does not support the protocol of package calls yet.
var errOlder = errors.New("the server is older than this agent and does not understand it: upgrade the servers first")

// errNoServers means that the agent's configuration has no server.
var errNoServers = errors.New("no server address is configured")

// Client calls the servers of a cluster. It stays with one server as long as that answers, but chooses a new one at a
// random time within an hour. So the clients of a server that died spread over the others, and a server that returns
// gets its share again. Calls in progress are not moved. A failed call is tried once with each other server; further
// retries are up to the caller. A Client is safe for concurrent use.
type Client struct {
	seeds []string // base URLs as configured
	http  *http.Client

	mu      sync.Mutex
	servers []string  // base URLs of all known servers, in the order in which they are tried; guarded by mu
	stays   bool      // the first server has answered; guarded by mu
	until   time.Time // when to choose a server again; guarded by mu
}

// New returns a client for servers given as host:port. It calls config for the TLS settings of each new connection.
func New(servers []string, config func() *tls.Config) *Client {
	return NewVia(NewTransport(config), servers...)
}

// NewTransport returns the transport by which agents reach servers. It calls config for the TLS settings of each new
// connection.
func NewTransport(config func() *tls.Config) *calls.Transport {
	return &calls.Transport{Dial: func(ctx context.Context, address string) (net.Conn, error) {
		return dial(ctx, address, config().Clone())
	}}
}

func dial(ctx context.Context, address string, config *tls.Config) (net.Conn, error) {
	config.NextProtos = []string{calls.Protocol}
	tooLong := fmt.Errorf("%s did not finish the TLS handshake within %s", address, connectTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, connectTimeout, tooLong)
	defer cancel()
	conn, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", address)
	unknown := new(x509.UnknownAuthorityError)
	switch {
	case errors.As(err, unknown):
		return nil, fmt.Errorf("%s: %w", address, ErrAuthority)
	case err != nil && strings.HasSuffix(err.Error(), "no application protocol"): // the alert has no type of its own
		return nil, fmt.Errorf("%s: %w", address, errOlder)
	}
	return conn, err
}

// NewVia is like New but uses the given transport, which may stay within the process.
func NewVia(transport http.RoundTripper, servers ...string) *Client {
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

// Learn replaces the list of the cluster's servers by the one that a server has sent, and reports whether it differs.
// The configured servers stay at the end of the list, because an address may work from here that no server knows of.
func (c *Client) Learn(servers []string) (changed bool) {
	if len(servers) == 0 {
		return false
	}
	all := shuffled(baseURLs(servers))
	for _, seed := range c.seeds {
		if !slices.Contains(all, seed) {
			all = append(all, seed)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.Equal(slices.Sorted(slices.Values(c.servers)), slices.Sorted(slices.Values(all))) {
		return false
	}
	if at := slices.Index(all, c.servers[0]); c.stays && at > 0 {
		all = slices.Insert(slices.Delete(all, at, at+1), 0, c.servers[0])
	} else if at < 0 {
		c.stays = false
	}
	c.servers = all
	return true
}

// first returns the server to try next, and the number of servers.
func (c *Client) first() (url string, count int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.servers) == 0 {
		return "", 0
	}
	return c.servers[0], len(c.servers)
}

// answered records whether a server has answered; err is nil if it has. A server that failed moves to the end of the
// list.
func (c *Client) answered(url string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.servers[0] != url {
		return // another call has already moved on from this server
	}
	if err == nil && !c.stays {
		c.until = time.Now().Add(rand.N(redrawWithin))
	}
	if c.stays = err == nil; !c.stays {
		c.servers = append(slices.Clone(c.servers[1:]), url)
	}
}

// redraw moves a random server to the front once c.until has passed. The current server then comes second.
func (c *Client) redraw() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.stays || time.Now().Before(c.until) {
		return
	}
	at := rand.IntN(len(c.servers))
	drawn := c.servers[at]
	c.servers = slices.Insert(slices.Delete(slices.Clone(c.servers), at, at+1), 0, drawn)
	c.stays = false
}

// Register registers the node. The error is apierrors.IsConflict if the server belongs to another cluster.
func (c *Client) Register(ctx context.Context, r Registration) (Registered, error) {
	return call[Registered](ctx, c, PathRegister, r, requestTimeout)
}

// Pods waits up to r.Wait for a difference between r.Have and what the server wants on the node. If the error is
// apierrors.IsNotFound or IsConflict, the server does not know the node, and the agent must register again.
func (c *Client) Pods(ctx context.Context, r PodsRequest) (PodsResponse, error) {
	return call[PodsResponse](ctx, c, PathPods, r, r.Wait.Duration+requestTimeout)
}

// Report sends r. If it returns nil, all of r is durable.
func (c *Client) Report(ctx context.Context, r Report) error {
	_, err := call[struct{}](ctx, c, PathReport, r, requestTimeout)
	return err
}

// Config fetches the ConfigMaps and Secrets that a Pod refers to. Its errors never contain their values.
func (c *Client) Config(ctx context.Context, r ConfigRequest) (ConfigResponse, error) {
	return call[ConfigResponse](ctx, c, PathConfig, r, requestTimeout)
}

// PullSecrets fetches the Secrets for a pull. Its errors never contain their values. The error is apierrors.IsNotFound
// if the server is too old to know pull Secrets; then no Pod has any.
func (c *Client) PullSecrets(ctx context.Context, r PullRequest) (PullResponse, error) {
	return call[PullResponse](ctx, c, PathPull, r, requestTimeout)
}

// Events sends Events. After an error, the same Events may be sent again.
func (c *Client) Events(ctx context.Context, e Events) error {
	_, err := call[struct{}](ctx, c, PathEvents, e, requestTimeout)
	return err
}

// call sends a request to the server that last answered, then to each other one, until one answers. A refusal is an
// answer, but an internal error is not.
func call[Answer any](ctx context.Context, c *Client, path string, request any, timeout time.Duration) (Answer, error) {
	var answer Answer
	body, err := json.Marshal(request)
	if err != nil {
		return answer, fmt.Errorf("encode request for %s: %w", path, err)
	}
	err = errNoServers
	var tried []string
	c.redraw()
	_, servers := c.first()
	for range servers {
		server, _ := c.first()
		err = c.once(ctx, server+path, body, &answer, timeout)
		switch {
		case err == nil || !shouldFailOver(err):
			c.answered(server, nil)
			return answer, err
		case ctx.Err() != nil:
			return answer, err
		}
		c.answered(server, err)
		tried = append(tried, server)
	}
	return answer, unanswered(tried, err)
}

// unanswered adds to err which servers were tried and what to check, unless a server did answer or err already explains
// the cause.
func unanswered(tried []string, err error) error {
	var status apierrors.APIStatus
	if len(tried) == 0 || errors.As(err, &status) || errors.Is(err, ErrAuthority) || errors.Is(err, errOlder) {
		return err
	}
	return fmt.Errorf("tried %s: %w: check that a server runs there (mainstay server list on its machine), "+
		"and that its port is open from this one (mainstay up needs --listen 0.0.0.0:7443)",
		strings.Join(tried, ", "), err)
}

// shouldFailOver reports whether the request should be tried with another server after this error.
func shouldFailOver(err error) bool {
	var status apierrors.APIStatus
	return !errors.As(err, &status) || status.Status().Code >= http.StatusInternalServerError
}

// once sends a request to one server and decodes its answer.
func (c *Client) once(ctx context.Context, url string, body []byte, answer any, timeout time.Duration) error {
	tooLong := fmt.Errorf("%s did not answer within %s", url, timeout)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, tooLong)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("make request for %s: %w", url, err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.http.Do(req)
	if err != nil {
		return causeOr(ctx, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode >= http.StatusBadRequest {
		return refusal(url, resp)
	}
	if resp.StatusCode == http.StatusNoContent {
		return nil
	}
	raw, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	if err != nil {
		return fmt.Errorf("read answer of %s: %w", url, causeOr(ctx, err))
	}
	if len(raw) > 0 && json.Unmarshal(raw, answer) != nil {
		return fmt.Errorf("the answer of %s is not what was expected", url) // the decoder's error may quote secrets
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

// refusal returns the error that an answer stands for. It quotes the body only if that is a Status.
func refusal(url string, resp *http.Response) error {
	raw, _ := io.ReadAll(io.LimitReader(resp.Body, maxErrorAnswer)) // a partial body is not a Status, see below
	var status metav1.Status
	if json.Unmarshal(raw, &status) == nil && status.Kind == "Status" {
		status.Code = int32(resp.StatusCode)
		return fmt.Errorf("%s: %w", url, &apierrors.StatusError{ErrStatus: status})
	}
	unknown := apierrors.NewGenericServerResponse(resp.StatusCode, http.MethodPost, NodesResource, "", "", 0, true)
	return fmt.Errorf("%s: %w", url, unknown)
}
