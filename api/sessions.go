package api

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

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// maxSessions limits the open sessions of a server, and maxSessionsOfUser keeps one user from taking them all.
	maxSessions       = 1024
	maxSessionsOfUser = 64
	// linger is how long a finished session waits for its client to close the connection. Closing it with unread input
	// would reset it, and the end of the output could be lost.
	linger = 30 * time.Second
)

// upgradeHeaders negotiate the protocol of a session. No other header of the client reaches an agent.
var upgradeHeaders = []string{
	"Connection", "Upgrade", httpstream.HeaderProtocolVersion,
	"Sec-Websocket-Key", "Sec-Websocket-Version", "Sec-Websocket-Protocol",
}

// sessionHandler returns the handler of a request that leads into a running Pod, or nil for any other request.
func (a *API) sessionHandler(r *http.Request) func(http.ResponseWriter, *http.Request) error {
	at, ok := parsePath(r.URL.Path)
	if !ok || at.group != "" || at.version != "v1" || at.resource != "pods" || !at.namespaced {
		return nil
	}
	switch {
	case isRemote(at.sub) && (r.Method == http.MethodGet || r.Method == http.MethodPost):
		return func(w http.ResponseWriter, r *http.Request) error { return a.session(w, r, at) }
	case at.sub == debugSubresource && r.Method == http.MethodPatch:
		return func(w http.ResponseWriter, r *http.Request) error { return a.debug(w, r, at.key) }
	}
	return nil
}

// session connects a client to the agent of a Pod, for exec, attach or port-forward. The agent speaks the protocol, and
// the server only copies bytes.
func (a *API) session(w http.ResponseWriter, r *http.Request, at place) error {
	if err := checkUpgrade(r, at.sub); err != nil {
		return err
	}
	pod, err := a.enterablePod(r, at.key)
	if err != nil {
		return err
	}
	query, err := sessionQuery(pod, at.sub, r.URL.Query())
	if err != nil {
		return err
	}
	done, err := a.sessions.begin(callerOf(r).Name)
	if err != nil {
		return err
	}
	defer done()
	req := sessionRequest(r, pod, at.sub, query)
	for _, name := range upgradeHeaders {
		if values := r.Header.Values(name); len(values) > 0 {
			req.Header[name] = values
		}
	}
	resp, err := a.askForSession(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	agent, upgraded := resp.Body.(io.ReadWriteCloser)
	if resp.StatusCode != http.StatusSwitchingProtocols || !upgraded {
		return sessionRefusal(resp, pod.Spec.NodeName)
	}
	return splice(r.Context(), w, resp.Header, agent)
}

// checkUpgrade returns an error unless r asks for a streaming protocol, on behalf of its own sender.
func checkUpgrade(r *http.Request, sub string) error {
	if !httpstream.IsUpgradeRequest(r) {
		return apierrors.NewBadRequest(sub + " needs a connection that is upgraded to WebSocket or SPDY: use kubectl")
	}
	// A browser adds its cookies and certificates to a WebSocket of any page, but never an Authorization header.
	origin := r.Header.Get("Origin")
	if origin != "" && origin != "https://"+r.Host && r.Header.Get("Authorization") == "" {
		return forbidden("a page of " + object.Printable(origin) + " may not open a WebSocket to this server")
	}
	return nil
}

// enterablePod returns a Pod that has not finished, and whose agent can be reached.
func (a *API) enterablePod(r *http.Request, key state.Key) (*corev1.Pod, error) {
	view, err := a.consistent(r.Context())
	if err != nil {
		return nil, err
	}
	// A follower may have learned only now that the caller's right has ended.
	if err := a.ticketOf(r).check(); err != nil {
		return nil, err
	}
	pod, ok := state.Get[*corev1.Pod](view, key)
	switch {
	case !ok:
		return nil, apierrors.NewNotFound(corev1.Resource("pods"), key.Name)
	case pod.Spec.NodeName == "":
		return nil, apierrors.NewBadRequest(fmt.Sprintf("pod %s is not on a node yet", pod.Name))
	case object.FinalPhase(pod.Status.Phase):
		return nil, apierrors.NewBadRequest(fmt.Sprintf("pod %s has ended: it is %s", pod.Name, pod.Status.Phase))
	case a.Agents == nil:
		return nil, apierrors.NewServiceUnavailable("this server does not reach agents")
	}
	_, err = AgentAddress(view, pod.Spec.NodeName)
	return pod, err
}

// sessionQuery translates Kubernetes' parameters into the agent's.
func sessionQuery(pod *corev1.Pod, sub string, query url.Values) (url.Values, error) {
	if sub == "portforward" {
		return url.Values{"port": query["ports"]}, nil
	}
	container, err := containerFor(pod, query.Get("container"))
	if err != nil {
		return nil, err
	}
	out := url.Values{"container": {container}, "command": query["command"]}
	for theirs, ours := range map[string]string{"stdin": "input", "stdout": "output", "stderr": "error", "tty": "tty"} {
		if isTrue(strings.ToLower(query.Get(theirs))) { // the Python client writes True
			out.Set(ours, "1")
		}
	}
	return out, nil
}

// sessionRequest returns the request to a Pod's agent for the client's request r.
func sessionRequest(r *http.Request, pod *corev1.Pod, kind string, query url.Values) *http.Request {
	query.Set("user", callerOf(r).Name)
	at := &url.URL{
		Scheme:   "https",
		Host:     pod.Spec.NodeName,
		Path:     link.PathSessions + string(pod.UID) + "/" + kind,
		RawQuery: query.Encode(),
	}
	return (&http.Request{Method: r.Method, URL: at, Header: http.Header{}}).WithContext(r.Context())
}

// askForSession sends a request to an agent, and waits a limited time for the headers of the answer.
func (a *API) askForSession(req *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(req.Context())
	defer time.AfterFunc(agentAnswer, func() { cancel(errAgentSilent) }).Stop()
	resp, err := a.Agents.RoundTrip(req.WithContext(ctx))
	if err != nil {
		why := fmt.Sprintf("the agent of node %s cannot be reached: %s", req.URL.Host, cmp.Or(context.Cause(ctx), err))
		return nil, apierrors.NewServiceUnavailable(why)
	}
	return resp, nil
}

// sessionRefusal returns the error for an agent's negative answer.
func sessionRefusal(resp *http.Response, node string) error {
	if resp.StatusCode == http.StatusNotFound {
		return oldAgent(node, "exec, attach, port-forward and debug")
	}
	return agentRefusal(resp)
}

func oldAgent(node, feature string) error {
	return apierrors.NewBadRequest(fmt.Sprintf("the agent of node %s is too old for %s: upgrade it", node, feature))
}

// splice confirms the upgrade with the agent's headers, and copies in both directions until one side or ctx ends.
func splice(ctx context.Context, w http.ResponseWriter, header http.Header, agent io.ReadWriteCloser) error {
	client, buffers, err := hijacker{w}.Hijack()
	if err != nil {
		return err
	}
	cut := func() {
		_ = client.Close() // first, or the agent's goodbye could reach the client and look like a success
		_ = agent.Close()
	}
	defer cut()
	defer context.AfterFunc(ctx, cut)()
	// The Flush reports the errors of these writes.
	_, _ = buffers.WriteString("HTTP/1.1 101 Switching Protocols\r\n")
	_ = header.Write(buffers)
	_, _ = buffers.WriteString("\r\n")
	if err := buffers.Flush(); err != nil {
		return fmt.Errorf("upgrade the connection: %w", err)
	}
	// From here on, an error only means that one side has gone, which is how every session ends.
	var input sync.WaitGroup
	input.Go(func() {
		defer cut()
		_, _ = io.Copy(agent, buffers.Reader)
		_, _ = io.Copy(io.Discard, buffers.Reader) // see linger
	})
	_, _ = io.Copy(client, agent)
	_ = agent.Close()
	_ = client.SetDeadline(time.Now().Add(linger))
	if half, ok := client.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	}
	input.Wait()
	return nil
}

// sessions counts the open sessions. The zero value is ready to use.
type sessions struct {
	mu     sync.Mutex
	total  int            // guarded by mu
	byUser map[string]int // guarded by mu
}

// begin counts a user's session until done is called. It fails if there are too many.
func (s *sessions) begin(user string) (done func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.total >= maxSessions || s.byUser[user] >= maxSessionsOfUser {
		const why = "too many open sessions: a server allows %d for each user, and %d in all"
		return nil, apierrors.NewTooManyRequests(fmt.Sprintf(why, maxSessionsOfUser, maxSessions), 0)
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
		if s.byUser[user]--; s.byUser[user] == 0 {
			delete(s.byUser, user)
		}
	}, nil
}
