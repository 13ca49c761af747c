package api_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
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

	"github.com/mainstay-cluster/mainstay/api"
	"github.com/mainstay-cluster/mainstay/node"
	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/node/session"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const shellPath = "/api/v1/namespaces/default/pods/web"

// shellRights let the user of the token "viewer" into the Pods of the default namespace.
func shellRights() []object.Object {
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
	// noWebSocket makes the way to the agent refuse WebSockets, as an old proxy would. Then kubectl falls back to SPDY.
	noWebSocket atomic.Bool
	// beforeAttach is called when the engine is asked to attach.
	beforeAttach atomic.Pointer[func()]
}

// expectUpgrade checks that kubectl has not fallen back to another transport.
func (c *shellCluster) expectUpgrade(transport string) {
	c.t.Helper()
	if got := fmt.Sprint(c.upgrade.Load()); !strings.HasPrefix(strings.ToLower(got), strings.ToLower(transport)) {
		c.t.Errorf("the connection was upgraded to %s, want %s", got, transport)
	}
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
	mux.Handle(link.PathSessions, sessions)
	mux.Handle(link.PathLogs, node.LogHandler(c.engine, sessions))
	agent := httptest.NewTLSServer(mux)
	t.Cleanup(agent.Close)
	toAgent := agentFunc(func(r *http.Request) (*http.Response, error) {
		if c.noWebSocket.Load() && strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
			return text(http.StatusBadRequest, http.NoBody), nil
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
	c.server = serve(t, api.Config{Agents: toAgent}, home("store"), web)
	statetest.Put(t, c.store, shellRights()...)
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
			Sessions: sessions,
			Log:      log,
		})
		if err != nil {
			t.Error(err)
		}
	})
	c.await("runs", object.PodReady)
	return c
}

// await waits until the Pod meets a condition, and returns it.
func (c *shellCluster) await(what string, holds func(*corev1.Pod) bool) *corev1.Pod {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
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

// typed runs kubectl with input, and returns its outputs and exit code.
func (c *shellCluster) typed(input string, args ...string) (stdout, stderr string, code int) {
	cmd := c.kubectl(args...)
	var out, errs bytes.Buffer
	cmd.Stdin = strings.NewReader(input)
	cmd.Stdout, cmd.Stderr = &out, &errs
	_ = cmd.Run() // the exit code tells
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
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

var transports = []string{"WebSocket", "SPDY"}

func TestKubectlExecAndAttach(t *testing.T) {
	t.Parallel()
	c := startShellCluster(t)
	large := strings.Repeat("0123456789abcde\n", 1<<16)
	for _, transport := range transports {
		c.noWebSocket.Store(transport == "SPDY")
		for name, tc := range map[string]struct {
			args                  []string
			input, stdout, stderr string
			code                  int
		}{
			"exit code": {
				args:   []string{"exec", "web", "--", "sh", "-c", "echo hi; exit 3"},
				stdout: "hi\n",
				stderr: "exit code 3",
				code:   3,
			},
			"end of input": {args: []string{"exec", "-i", "web", "--", "cat"}, input: large, stdout: large},
			"stderr":       {args: []string{"exec", "web", "--", "warn", "oh", "no"}, stderr: "oh no\n"},
			"attach":       {args: []string{"attach", "-i", "web"}, input: "ping\n", stdout: "ping\n"},
		} {
			stdout, stderr, code := c.typed(tc.input, tc.args...)
			c.expectUpgrade(transport)
			if stdout != tc.stdout || !strings.Contains(stderr, tc.stderr) || code != tc.code {
				t.Errorf("%s, %s: code %d, stdout %.40q, stderr %q", transport, name, code, stdout, stderr)
			}
		}
	}
	if got := c.must("cp", "testdata/web.yaml", "web:/tmp"); !strings.Contains(got, "kind: Deployment") {
		t.Errorf("tar has not received the file: %q", got)
	}
	c.await("is modified", func(p *corev1.Pod) bool { return strings.Contains(p.Status.Message, "attach by ada") })
	want := "container main differs from its image: "
	if got := c.must("describe", "pod", "web"); !strings.Contains(got, want) || !strings.Contains(got, "exec by ada") {
		t.Errorf("describe does not say %q:\n%s", want, got)
	}
	before := c.await("runs", object.PodReady)
	c.engine.Kill(strings.TrimPrefix(before.Status.ContainerStatuses[0].ContainerID, "docker://"), 1)
	c.await("has a fresh container", func(p *corev1.Pod) bool {
		return !strings.Contains(fmt.Sprint(p.Status), "differs")
	})
}

// oneSize is a terminal that never changes its size.
type oneSize struct{ told bool }

func (o *oneSize) Next() *remotecommand.TerminalSize {
	if o.told {
		return nil
	}
	o.told = true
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
	case <-time.After(time.Minute):
		c.t.Fatalf("the command still runs although %s", why)
	}
}

func TestASessionEndsWithItsClientOrItsRight(t *testing.T) {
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
	c.awaitEnd("its user has lost the right")
	if err := <-result; err == nil {
		t.Error("the client takes the end of its session for a success")
	}
	for _, sub := range []string{"exec", "attach", "portforward"} {
		if status := c.refused("viewer", http.MethodGet, shellPath+"/"+sub, nil); status.Code != http.StatusForbidden {
			t.Errorf("%s as a plain viewer: %d %s", sub, status.Code, status.Message)
		}
	}
}

func TestKubectlPortForward(t *testing.T) {
	c := startShellCluster(t)
	for _, transport := range transports {
		c.noWebSocket.Store(transport == "SPDY")
		t.Run(transport, func(t *testing.T) {
			port := fmt.Sprint(":", runtimetest.EchoPort)
			expect := c.follow("port-forward", "--address=127.0.0.1", "web", port)
			address := regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(expect("Forwarding from"))
			c.expectUpgrade(transport)
			for range 2 {
				conn, err := net.Dial("tcp", address)
				if err != nil {
					t.Fatal(err)
				}
				fmt.Fprintln(conn, "ping")
				got, err := bufio.NewReader(conn).ReadString('\n')
				conn.Close()
				if got != "ping\n" {
					t.Errorf("%q, %v", got, err)
				}
			}
		})
	}
}

func TestAnOldAgentIsNamed(t *testing.T) {
	t.Parallel()
	old := agentFunc(func(r *http.Request) (*http.Response, error) {
		if strings.HasPrefix(r.URL.Path, link.PathLogs) {
			return text(http.StatusOK, strings.NewReader("both streams\n")), nil
		}
		return text(http.StatusNotFound, strings.NewReader("404 page not found\n")), nil
	})
	s := serve(t, api.Config{Agents: old}, shopWith(pod("default", "web", "n1"))...)
	statetest.Put(t, s.store, shellRights()...)
	for _, args := range [][]string{{"exec", "web", "--", "ls"}, {"get", "--raw", shellPath + "/log?stream=Stderr"}} {
		if _, stderr, _ := s.run(args...); !strings.Contains(stderr, "the agent of node n1 is too old") {
			t.Errorf("kubectl %s: %s", args[0], stderr)
		}
	}
}
