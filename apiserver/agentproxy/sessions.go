package agentproxy

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/streaming/pkg/httpstream"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// maxSessions limits the open sessions of a server, and maxSessionsPerUser keeps one user from taking them all.
	maxSessions        = 1024
	maxSessionsPerUser = 64
	// lingerTimeout is how long a finished session waits for its client to close the connection. Closing a connection
	// that has unread input sends a TCP reset, and the client could lose the end of the output.
	lingerTimeout = 30 * time.Second
)

// upgradeHeaders negotiate the protocol of a session. No other header of the client reaches an agent.
var upgradeHeaders = []string{
	"Connection", "Upgrade", httpstream.HeaderProtocolVersion,
	"Sec-Websocket-Key", "Sec-Websocket-Version", "Sec-Websocket-Protocol",
}

// SessionHandler returns the handler for an exec, attach, port-forward, debug or proxy request, or nil for any other
// request.
func (h *Handler) SessionHandler(r *http.Request) func(http.ResponseWriter, *http.Request) error {
	info, ok := request.ParsePath(r.URL.Path)
	if !ok || info.Group != "" || info.Version != "v1" || !info.Namespaced {
		return nil
	}
	switch {
	case auth.IsProxy(auth.AccessOf(r)) && (r.Method == http.MethodGet || r.Method == http.MethodHead):
		return h.serveProxy
	case info.Resource != "pods":
	case request.IsSession(info.Subresource) && (r.Method == http.MethodGet || r.Method == http.MethodPost):
		return func(w http.ResponseWriter, r *http.Request) error { return h.serveSession(w, r, info) }
	case info.Subresource == request.DebugSubresource && r.Method == http.MethodPatch:
		return func(w http.ResponseWriter, r *http.Request) error { return h.serveDebug(w, r, info.Key) }
	}
	return nil
}

// serveSession connects a client to the agent of a Pod, for exec, attach or port-forward. The agent speaks the
// protocol, and the server only copies bytes.
func (h *Handler) serveSession(w http.ResponseWriter, r *http.Request, info request.Info) error {
	if err := checkUpgrade(r, info.Subresource); err != nil {
		return err
	}
	pod, err := h.podForSession(r, info.Key)
	if err != nil {
		return err
	}
	query, err := sessionQuery(pod, info.Subresource, r.URL.Query())
	if err != nil {
		return err
	}
	kind := info.Subresource
	if kind == "exec" && r.URL.Query().Has(nodeproto.ParamRun) {
		kind = nodeproto.SessionRun
		if err := h.addRunOptions(w, r, pod, query); err != nil {
			return err
		}
	}
	release, err := h.sessions.acquire(auth.CallerOf(r).Name)
	if err != nil {
		return err
	}
	defer release()
	req := sessionRequest(r, pod, kind, query)
	for _, name := range upgradeHeaders {
		if values := r.Header.Values(name); len(values) > 0 {
			req.Header[name] = values
		}
	}
	resp, err := h.roundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	agent, upgraded := resp.Body.(io.ReadWriteCloser)
	if resp.StatusCode != http.StatusSwitchingProtocols || !upgraded {
		return sessionError(resp, pod.Spec.NodeName)
	}
	return splice(r.Context(), w, resp.Header, agent)
}

// checkUpgrade returns an error unless r requests a protocol upgrade. It also rejects cross-origin requests from
// browsers.
func checkUpgrade(r *http.Request, subresource string) error {
	if !httpstream.IsUpgradeRequest(r) {
		return apierrors.NewBadRequest(subresource + " requires a WebSocket or SPDY upgrade: use kubectl")
	}
	// A browser sends its cookies and client certificates with every WebSocket, whichever page opens it. It never adds
	// an Authorization header.
	origin := r.Header.Get("Origin")
	if origin != "" && origin != "https://"+r.Host && r.Header.Get("Authorization") == "" {
		return respond.Forbidden("a page from " + display.Printable(origin) +
			" may not open a WebSocket to this server")
	}
	return nil
}

// podForSession returns a Pod that has not finished, and whose agent can be reached.
func (h *Handler) podForSession(r *http.Request, key state.Key) (*corev1.Pod, error) {
	version := ""
	if auth.CallerOf(r).InGroup(auth.GroupLocalAdmins) {
		version = "0" // They have no role that could have been revoked, and may need a shell while there is no quorum.
	}
	view, err := h.Replica.ViewAt(r.Context(), version)
	if err != nil {
		return nil, err
	}
	// Check again: on a follower, the consistent read may have just applied a revocation of the caller's permission.
	if err := auth.AuthzOf(r).Check(); err != nil {
		return nil, err
	}
	pod, ok := state.Get[*corev1.Pod](view, key)
	switch {
	case !ok:
		return nil, apierrors.NewNotFound(corev1.Resource("pods"), key.Name)
	case pod.Spec.NodeName == "":
		return nil, apierrors.NewBadRequest(fmt.Sprintf("pod %s is not scheduled yet", pod.Name))
	case podstatus.IsTerminalPhase(pod.Status.Phase):
		why := fmt.Sprintf("pod %s has terminated: its phase is %s", pod.Name, pod.Status.Phase)
		return nil, apierrors.NewBadRequest(why)
	case h.Transport == nil:
		return nil, apierrors.NewServiceUnavailable("this server cannot connect to agents")
	}
	_, err = AgentAddress(view, pod.Spec.NodeName)
	return pod, err
}

// sessionQuery translates Kubernetes' parameters into the agent's.
func sessionQuery(pod *corev1.Pod, subresource string, query url.Values) (url.Values, error) {
	if subresource == "portforward" {
		return url.Values{"port": query["ports"]}, nil
	}
	container, err := containerFor(pod, query.Get("container"))
	if err != nil {
		return nil, err
	}
	out := url.Values{"container": {container}, "command": query["command"]}
	for param, name := range map[string]string{"stdin": "input", "stdout": "output", "stderr": "error", "tty": "tty"} {
		if request.IsTrue(strings.ToLower(query.Get(param))) { // the Python client writes True
			out.Set(name, "1")
		}
	}
	return out, nil
}

// sessionRequest returns the request to a Pod's agent for the client's request r.
func sessionRequest(r *http.Request, pod *corev1.Pod, kind string, query url.Values) *http.Request {
	query.Set("user", auth.CallerOf(r).Name)
	agentURL := &url.URL{
		Scheme:   "https",
		Host:     pod.Spec.NodeName,
		Path:     nodeproto.PathSessions + string(pod.UID) + "/" + kind,
		RawQuery: query.Encode(),
	}
	return (&http.Request{Method: r.Method, URL: agentURL, Header: http.Header{}}).WithContext(r.Context())
}

// roundTrip sends a request to an agent, and waits a limited time for the headers of the response.
func (h *Handler) roundTrip(req *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(req.Context())
	defer time.AfterFunc(agentResponseTimeout, func() { cancel(errAgentTimeout) }).Stop()
	resp, err := h.Transport.RoundTrip(req.WithContext(ctx))
	if err != nil {
		why := fmt.Sprintf("the agent of node %s cannot be reached: %s", req.URL.Host, cmp.Or(context.Cause(ctx), err))
		return nil, apierrors.NewServiceUnavailable(why)
	}
	return resp, nil
}

// sessionError converts an agent's error response.
func sessionError(resp *http.Response, node string) error {
	if resp.StatusCode == http.StatusNotFound {
		return agentTooOldError(node, "exec, attach, port-forward and debug")
	}
	err := agentError(resp)
	if strings.Contains(err.Error(), legacyUnknownSessionText) {
		return agentTooOldError(node, "exec --fresh and --user")
	}
	return err
}

func agentTooOldError(node, feature string) error {
	return apierrors.NewBadRequest(fmt.Sprintf("the agent of node %s is too old for %s: upgrade it", node, feature))
}

// splice confirms the upgrade with the agent's headers, and copies in both directions until one side or ctx ends.
func splice(ctx context.Context, w http.ResponseWriter, header http.Header, agent io.ReadWriteCloser) error {
	client, buffers, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return fmt.Errorf("upgrade the connection: %w", err)
	}
	closeBoth := func() {
		_ = client.Close() // close first: the client would take the agent's close message for success
		_ = agent.Close()
	}
	defer closeBoth()
	defer context.AfterFunc(ctx, closeBoth)()
	// The Flush reports the errors of these writes.
	_, _ = buffers.WriteString("HTTP/1.1 101 Switching Protocols\r\n")
	_ = header.Write(buffers)
	_, _ = buffers.WriteString("\r\n")
	if err := buffers.Flush(); err != nil {
		return fmt.Errorf("upgrade the connection: %w", err)
	}
	// From here on, an error only means that one side has disconnected, which is how every session ends.
	var input sync.WaitGroup
	input.Go(func() {
		defer closeBoth()
		_, _ = io.Copy(agent, buffers.Reader)
		_, _ = io.Copy(io.Discard, buffers.Reader) // see lingerTimeout
	})
	_, _ = io.Copy(client, agent)
	_ = agent.Close()
	_ = client.SetDeadline(time.Now().Add(lingerTimeout))
	if half, ok := client.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	}
	input.Wait()
	return nil
}

// sessionLimiter counts the open sessions. The zero value is ready to use.
type sessionLimiter struct {
	mu     sync.Mutex
	total  int            // guarded by mu
	byUser map[string]int // guarded by mu
}

// acquire counts a user's session until release is called. It fails if too many sessions are open.
func (s *sessionLimiter) acquire(user string) (release func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.total >= maxSessions || s.byUser[user] >= maxSessionsPerUser {
		const why = "too many open sessions: a server allows %d per user and %d in total"
		return nil, apierrors.NewTooManyRequests(fmt.Sprintf(why, maxSessionsPerUser, maxSessions), 0)
	}
	if s.byUser == nil {
		s.byUser = map[string]int{}
	}
	s.total++
	s.byUser[user]++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.total--
		s.byUser[user]--
		if s.byUser[user] == 0 {
			delete(s.byUser, user)
		}
	}, nil
}
