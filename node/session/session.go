// Package session gives users access to the Pods of one node: it serves exec, attach and port-forward in Kubernetes'
// streaming protocols, runs debug containers, and records who has accessed which container. It does not authorize
// users: servers do that, so the caller must accept requests only from servers. Start at Manager.ServeHTTP.
package session

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

// maxSessions limits the open sessions of a node. Each costs the engine a process or a connection.
const maxSessions = 128

// containerIDPrefix precedes an engine's container ID in a Pod's status.
const containerIDPrefix = "docker://"

// messageUnknownKind must not be reworded: servers recognize an agent that is too old for a session by this text.
const messageUnknownKind = "the agent knows no session of the kind %q"

// Agent is how a Manager reaches the agent that runs the Pods.
type Agent struct {
	// Pod returns a Pod with its current status, or nil if it is not on this node.
	Pod func(uid types.UID) *corev1.Pod
	// Changed is called when AddToStatus would give a different result for a Pod. It must not block.
	Changed func(uid types.UID)
	// Record records an Event about a Pod.
	Record func(pod *corev1.Pod, reason, message string)
}

// Manager owns the sessions and debug containers of a node. Safe for concurrent use.
type Manager struct {
	rt       Runtime
	log      *slog.Logger
	accesses *accessLog
	running  sync.WaitGroup // sessions and debug containers

	mu     sync.Mutex
	agent  Agent           // set once, together with runCtx
	runCtx context.Context // ends with Run; nil unless Run is running; guarded by mu
	open   int             // number of open sessions; guarded by mu
	debug  []*debugger     // oldest first; guarded by mu
}

// New returns a Manager that rejects sessions until Run is called. It saves its access records in dir. If dir is "",
// they are kept only in memory.
func New(rt Runtime, dir string, log *slog.Logger) *Manager {
	return &Manager{rt: rt, log: log, accesses: loadAccessLog(dir, log)}
}

// Run accepts sessions until ctx is done. Then it closes them, and removes the debug containers. It may be called only
// once.
func (m *Manager) Run(ctx context.Context, agent Agent) error {
	if err := m.rt.CleanUpSessions(ctx); err != nil && ctx.Err() == nil {
		m.log.Warn("cannot clean up earlier sessions; their debug containers may remain", "err", err)
	}
	m.mu.Lock()
	m.agent, m.runCtx = agent, ctx
	m.mu.Unlock()
	<-ctx.Done()
	m.mu.Lock()
	m.runCtx = nil
	m.mu.Unlock()
	m.running.Wait()
	return nil
}

// request is a server's request for a session.
type request struct {
	*http.Request
	pod  *corev1.Pod
	user string
}

// ServeHTTP serves nodeproto.PathSessions. Errors before an upgrade are Status objects.
func (m *Manager) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := m.serve(w, r); err != nil {
		WriteStatus(w, err)
	}
}

func (m *Manager) serve(w http.ResponseWriter, r *http.Request) error {
	runCtx, err := m.acquireSession()
	if err != nil {
		return err
	}
	defer m.releaseSession()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(runCtx, cancel)()
	uid, kind, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, nodeproto.PathSessions), "/")
	req := request{Request: r.WithContext(ctx), pod: m.agent.Pod(types.UID(uid)), user: r.URL.Query().Get("user")}
	if req.pod == nil {
		return apierrors.NewBadRequest("the Pod is not running on its node")
	}
	switch kind {
	case "exec", "attach", nodeproto.SessionRun:
		return m.serveCommand(w, req, kind)
	case "portforward":
		return m.servePortForward(w, req)
	case nodeproto.SessionConnect:
		return serveConnect(w, req)
	case "debug":
		return m.startDebug(runCtx, req)
	}
	return apierrors.NewBadRequest(fmt.Sprintf(messageUnknownKind, kind))
}

// acquireSession counts a new session, and returns a context that is done when the agent stops. The caller must call
// releaseSession.
func (m *Manager) acquireSession() (context.Context, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.runCtx == nil {
		return nil, apierrors.NewServiceUnavailable("the node's agent is starting or stopping: try again")
	}
	if m.open >= maxSessions {
		why := fmt.Sprintf("the node has reached its limit of %d open sessions: close one", maxSessions)
		return nil, apierrors.NewTooManyRequests(why, 0)
	}
	m.open++
	m.running.Add(1)
	return m.runCtx, nil
}

func (m *Manager) releaseSession() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.open--
	m.running.Done()
}

// runningID returns the engine's ID of one of the Pod's declared containers. It fails if the container is not running.
func runningID(pod *corev1.Pod, name string) (string, error) {
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if s.Name == name && s.State.Running != nil {
			return strings.TrimPrefix(s.ContainerID, containerIDPrefix), nil
		}
	}
	if composeview.PartOf(pod) != nil {
		return "", apierrors.NewBadRequest("it is not running: `mainstay exec --fresh` runs a command in a copy of it")
	}
	const format = "container %q in pod %q is not running: `mainstay exec --fresh` runs a command in a copy of it"
	return "", apierrors.NewBadRequest(fmt.Sprintf(format, name, pod.Name))
}

// WriteStatus responds with err as a Status object.
func WriteStatus(w http.ResponseWriter, err error) {
	var status apierrors.APIStatus
	if !errors.As(err, &status) {
		status = apierrors.NewInternalError(err)
	}
	s := status.Status()
	s.Kind, s.APIVersion = "Status", "v1"
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(int(s.Code))
	_ = json.NewEncoder(w).Encode(s) // fails only if the client has disconnected
}
