// Package session lets people into the Pods of one node: it serves exec, attach and port-forward in Kubernetes'
// streaming protocols, runs debug containers, and remembers who has been in which container. It never decides who may
// do so: servers do, and the caller must accept requests only from them. Start at Manager.ServeHTTP.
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

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// maxSessions limits the open sessions of a node. Each costs the engine a process or a connection.
const maxSessions = 128

// containerIDPrefix precedes an engine's container ID in a Pod's status.
const containerIDPrefix = "docker://"

// Agent is how a Manager reaches the agent that runs the Pods.
type Agent struct {
	// Pod returns a Pod with its current status, or nil if it is not on this node.
	Pod func(uid types.UID) *corev1.Pod
	// Changed is called when Describe has something new to say about a Pod. It must not block.
	Changed func(uid types.UID)
	// Record records an Event about a Pod.
	Record func(pod *corev1.Pod, reason, message string)
}

// Manager owns the sessions and debug containers of a node. Safe for concurrent use.
type Manager struct {
	rt      runtime.Runtime
	log     *slog.Logger
	visits  *visits
	running sync.WaitGroup // sessions and debug containers

	mu    sync.Mutex
	agent Agent           // set once, together with life
	life  context.Context // ends with Run; nil unless Run is running; guarded by mu
	open  int             // sessions; guarded by mu
	debug []*debugger     // oldest first; guarded by mu
}

// New returns a Manager that refuses sessions until Run is called. It keeps its records in dir, unless that is "".
func New(rt runtime.Runtime, dir string, log *slog.Logger) *Manager {
	return &Manager{rt: rt, log: log, visits: loadVisits(dir, log)}
}

// Run accepts sessions until ctx ends. Then it ends them, and removes the debug containers. It may be called only once.
func (m *Manager) Run(ctx context.Context, agent Agent) error {
	if err := m.rt.CleanUpSessions(ctx, m.visits.containers()); err != nil && ctx.Err() == nil {
		m.log.Warn("processes or debug containers of earlier sessions may still run", "err", err)
	}
	m.mu.Lock()
	m.agent, m.life = agent, ctx
	m.mu.Unlock()
	<-ctx.Done()
	m.mu.Lock()
	m.life = nil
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

// ServeHTTP serves link.PathSessions. Errors before an upgrade are Status objects.
func (m *Manager) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := m.serve(w, r); err != nil {
		writeStatus(w, err)
	}
}

func (m *Manager) serve(w http.ResponseWriter, r *http.Request) error {
	life, err := m.begin()
	if err != nil {
		return err
	}
	defer m.end()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(life, cancel)()
	uid, kind, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, link.PathSessions), "/")
	q := request{Request: r.WithContext(ctx), pod: m.agent.Pod(types.UID(uid)), user: r.URL.Query().Get("user")}
	if q.pod == nil {
		return apierrors.NewBadRequest("the Pod is not running on its node")
	}
	switch kind {
	case "exec", "attach":
		return m.command(w, q, kind)
	case "portforward":
		return m.forward(w, q)
	case "debug":
		return m.startDebug(life, q)
	}
	return apierrors.NewBadRequest(fmt.Sprintf("the agent knows no session of the kind %q", kind))
}

// begin counts a new session, and returns the context that ends with the agent. The caller must call end.
func (m *Manager) begin() (context.Context, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.life == nil {
		return nil, apierrors.NewServiceUnavailable("the node's agent is starting or stopping: try again")
	}
	if m.open >= maxSessions {
		why := fmt.Sprintf("the node has %d open sessions, which is the limit: close one", maxSessions)
		return nil, apierrors.NewTooManyRequests(why, 0)
	}
	m.open++
	m.running.Add(1)
	return m.life, nil
}

func (m *Manager) end() {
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
	return "", apierrors.NewBadRequest(fmt.Sprintf("container %q in pod %q is not running", name, pod.Name))
}

// writeStatus answers with err as a Status object.
func writeStatus(w http.ResponseWriter, err error) {
	var status apierrors.APIStatus
	if !errors.As(err, &status) {
		status = apierrors.NewInternalError(err)
	}
	s := status.Status()
	s.Kind, s.APIVersion = "Status", "v1"
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(int(s.Code))
	_ = json.NewEncoder(w).Encode(s) // it fails only if the client has gone
}
