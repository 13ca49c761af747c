package apiserver_test

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/remotecommand"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/node"
	"github.com/mainstay-cluster/mainstay/node/features"
	"github.com/mainstay-cluster/mainstay/node/logs"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/node/session"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const shellPath = "/api/v1/namespaces/default/pods/web"

// shellRoles let the user of the token "viewer" into the Pods of the default namespace.
func shellRoles() []object.Object {
	meta := metav1.ObjectMeta{Namespace: "default", Name: "shell"}
	return []object.Object{
		&rbacv1.Role{ObjectMeta: meta, Rules: []rbacv1.PolicyRule{{
			Verbs:     []string{"get", "create", "patch"},
			APIGroups: []string{""},
			Resources: []string{"pods/exec", "pods/attach", "pods/portforward", "pods/ephemeralcontainers"},
		}}},
		&rbacv1.RoleBinding{
			ObjectMeta: meta,
			Subjects:   []rbacv1.Subject{{Kind: "User", Name: "ada"}},
			RoleRef:    rbacv1.RoleRef{Kind: "Role", Name: "shell"},
		},
	}
}

// shellCluster is a server and a real agent, which runs the Pod default/web on a fake engine.
type shellCluster struct {
	*server
	engine *runtimetest.Fake
	ended  chan struct{} // gets a token for each exec session that has ended on the engine
	// upgrade is the protocol of the last request to the agent.
	upgrade atomic.Value
	// noWebSocket makes the transport to the agent reject WebSockets, as an old proxy would. Then kubectl falls back to
	// SPDY.
	noWebSocket atomic.Bool
	// beforeAttach is called when the engine is asked to attach.
	beforeAttach atomic.Pointer[func()]
}

func startShellCluster(t *testing.T) *shellCluster {
	t.Helper()
	c := &shellCluster{engine: runtimetest.NewFake("app:1", "tools:1"), ended: make(chan struct{}, 64)}
	c.engine.Intercept(func(_ context.Context, call runtimetest.Call) error {
		if hook := c.beforeAttach.Load(); hook != nil && call.Method == "Attach" {
			(*hook)()
		}
		if call.Method == "SessionEnded" {
			c.ended <- struct{}{}
		}
		return nil
	})
	log := slog.New(slog.DiscardHandler)
	sessions := session.New(c.engine, "", log)
	mux := http.NewServeMux()
	mux.Handle(nodeproto.PathSessions, sessions)
	mux.Handle(nodeproto.PathLogs, logs.Handler(c.engine, sessions, nil))
	agent := httptest.NewTLSServer(mux)
	t.Cleanup(agent.Close)
	toAgent := agentFunc(func(r *http.Request) (*http.Response, error) {
		if c.noWebSocket.Load() && strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
			return httpResponse(http.StatusBadRequest, http.NoBody), nil
		}
		c.upgrade.Store(r.Header.Get("Upgrade"))
		r = r.Clone(r.Context())
		r.URL.Host = agent.Listener.Addr().String()
		return agent.Client().Transport.RoundTrip(r)
	})
	web := pod("default", "web", "n1")
	web.Spec.SecurityContext = &corev1.PodSecurityContext{} // a default that kubectl debug relies on
	web.Spec.Containers[0].Stdin = true
	web.Spec.Containers[0].ImagePullPolicy = corev1.PullIfNotPresent
	web.Spec.Containers[0].Command = []string{"sh", "-c", "echo started; sleep 100000"}
	c.server = serve(t, apiserver.Config{Agents: toAgent, AdmitDebug: denyBannedImage}, activeCluster("store"), web)
	statetest.Put(t, c.store, shellRoles()...)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	t.Cleanup(cancel)
	running.Go(func() {
		err := node.Run(ctx, node.Config{
			Name:     "n1",
			Cluster:  "home",
			Address:  agent.Listener.Addr().String(),
			Client:   c.agent("n1"),
			Runtime:  c.engine,
			Features: features.Config{Runtime: c.engine, Sessions: sessions}.List,
			Log:      log,
		})
		if err != nil {
			t.Error(err)
		}
	})
	c.await("runs", podstatus.PodReady)
	return c
}

// await waits until the Pod meets a condition, and returns it.
func (c *shellCluster) await(what string, holds func(*corev1.Pod) bool) *corev1.Pod {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Minute)
	defer cancel()
	for {
		view := c.store.View()
		p, _ := state.Get[*corev1.Pod](view, state.Key{Namespace: "default", Name: "web"})
		if holds(p) {
			return p
		}
		if _, err := c.store.Wait(ctx, view.Version+1); err != nil {
			c.t.Fatalf("waiting until the Pod %s: %v; it is %+v", what, err, p)
		}
	}
}

// stream runs a command with client-go, as kubectl does.
func (c *shellCluster) stream(ctx context.Context, protocol, query string, streams remotecommand.StreamOptions) error {
	config := &rest.Config{BearerToken: "viewer", TLSClientConfig: rest.TLSClientConfig{CAData: c.ca()}}
	at, err := url.Parse(c.http.URL + shellPath + "/exec?stdout=true&" + query)
	if err != nil {
		return err
	}
	executor, err := remotecommand.NewWebSocketExecutorForProtocols(config, http.MethodGet, at.String(), protocol)
	if protocol == "SPDY" {
		executor, err = remotecommand.NewSPDYExecutor(config, http.MethodPost, at)
	}
	if err != nil {
		return err
	}
	return executor.StreamWithContext(ctx, streams)
}

// oneSize is a terminal that never changes its size.
type oneSize struct{ sent bool }

func (o *oneSize) Next() *remotecommand.TerminalSize {
	if o.sent {
		return nil
	}
	o.sent = true
	return &remotecommand.TerminalSize{Width: 132, Height: 43}
}

var execProtocols = []string{"v5.channel.k8s.io", "v4.channel.k8s.io", "SPDY"}

func TestTerminalSizesReachTheCommand(t *testing.T) {
	t.Parallel()
	c := startShellCluster(t)
	for _, protocol := range execProtocols {
		var out bytes.Buffer
		streams := remotecommand.StreamOptions{Stdout: &out, Tty: true, TerminalSizeQueue: &oneSize{}}
		err := c.stream(t.Context(), protocol, "command=stty&tty=true", streams)
		if err != nil || out.String() != "43 132\n" {
			t.Errorf("%s: %q, %v", protocol, out.String(), err)
		}
	}
}

// hang starts a command that never ends, and returns once it runs. The channel gets the client's result.
func (c *shellCluster) hang(ctx context.Context, protocol string) <-chan error {
	c.t.Helper()
	out, in := io.Pipe()
	result := make(chan error, 1)
	go func() {
		err := c.stream(ctx, protocol, "command=hang", remotecommand.StreamOptions{Stdout: in})
		in.CloseWithError(err)
		result <- err
	}()
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		c.t.Fatalf("%s: %v", protocol, err)
	}
	return result
}

func (c *shellCluster) awaitEnd(why string) {
	c.t.Helper()
	select {
	case <-c.ended:
	case <-time.After(2 * time.Minute):
		c.t.Fatalf("the command still runs although %s", why)
	}
}

func TestSessionClosesOnDisconnectOrLostPermission(t *testing.T) {
	t.Parallel()
	c := startShellCluster(t)
	for _, protocol := range execProtocols {
		ctx, leave := context.WithCancel(t.Context())
		c.hang(ctx, protocol)
		leave()
		c.awaitEnd("its client has left " + protocol)
	}
	result := c.hang(t.Context(), execProtocols[0])
	statetest.Update(t, c.store, func(tx *state.Txn) {
		binding, _ := state.Get[*rbacv1.RoleBinding](tx, state.Key{Namespace: "default", Name: "shell"})
		tx.Delete(binding)
	})
	c.awaitEnd("its user has lost the permission")
	if err := <-result; err == nil {
		t.Error("the client takes the end of its session for a success")
	}
	for _, sub := range []string{"exec", "attach", "portforward"} {
		path := shellPath + "/" + sub
		if status := c.failureStatus("viewer", http.MethodGet, path, nil); status.Code != http.StatusForbidden {
			t.Errorf("%s as a plain viewer: %d %s", sub, status.Code, status.Message)
		}
	}
}
