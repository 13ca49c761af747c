package cli

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	goruntime "runtime"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/apiserver/agentproxy"
	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/session"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	nodesession "github.com/mainstay-cluster/mainstay/node/session"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// startAgent runs a Pod on a fake engine, sets its status, and returns the transport to an agent that serves its
// sessions.
func startAgent(t *testing.T, pod *corev1.Pod) http.RoundTripper {
	t.Helper()
	engine := runtimetest.NewFake()
	_ = engine.Configure(t.Context(), runtime.Network{PodCIDR: netip.MustParsePrefix("10.0.0.0/24")})
	sandbox, _ := engine.EnsureSandbox(t.Context(), pod)
	config := runtime.ContainerConfig{Pod: pod, Container: &pod.Spec.Containers[0]}
	if err := engine.StartContainer(t.Context(), sandbox, config); err != nil { // even if an earlier step has failed
		t.Fatal(err)
	}
	pods, _ := engine.Pods(t.Context())
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{
		Name:        config.Container.Name,
		ContainerID: pods[0].Containers[0].ID,
		State:       corev1.ContainerState{Running: &corev1.ContainerStateRunning{}},
	}}
	sessions := nodesession.New(engine, "", slog.New(slog.DiscardHandler))
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		_ = sessions.Run(t.Context(), nodesession.Agent{
			Pod:     func(types.UID) *corev1.Pod { return pod },
			Changed: func(types.UID) {},
			Record:  func(*corev1.Pod, string, string) {},
		})
	})
	for starting := true; starting; goruntime.Gosched() {
		response := httptest.NewRecorder()
		sessions.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/", nil))
		starting = response.Code == http.StatusServiceUnavailable
	}
	agent := httptest.NewTLSServer(sessions)
	t.Cleanup(agent.Close)
	return roundTrip(func(r *http.Request) (*http.Response, error) {
		r = r.Clone(r.Context())
		r.URL.Host = agent.Listener.Addr().String()
		return agent.Client().Transport.RoundTrip(r)
	})
}

func TestExecAndPortForward(t *testing.T) {
	pod := clitest.EchoPod()
	agent := startAgent(t, pod)
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
	node.Annotations = map[string]string{agentproxy.AddressAnnotation: "n1:7444"}
	home := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	home.Status.Level = object.Level
	c := startWith(t, func(cfg *apiserver.Config) { cfg.Agents = agent }, home, pod.DeepCopy(), node)
	exec := []string{"exec", "--kubeconfig", c.kubeconfig, "web", "--", "sh", "-c", "echo hi; exit 3"}
	if got := run(t, exec...); got.code != command.ExitError || !strings.Contains(got.err, `"pods/exec"`) {
		t.Errorf("exec as a viewer: %+v", got)
	}
	statetest.Put(t, c.store, &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "ada"},
		Subjects:   []rbacv1.Subject{{Kind: "User", Name: "ada"}},
		RoleRef:    rbacv1.RoleRef{Kind: "ClusterRole", Name: "edit"},
	})
	if got := run(t, exec...); got.code != 3 || got.out != "hi\n" || got.err != "" {
		t.Errorf("exec: %+v", got)
	}

	ctx, interrupt := context.WithCancel(t.Context())
	out, in := io.Pipe()
	cmd := session.PortForwardCommand()
	cmd.SetArgs([]string{"--kubeconfig", c.kubeconfig, "--address=127.0.0.1", "web", ":echo"})
	cmd.SetOut(in)
	var running sync.WaitGroup
	running.Go(func() { in.CloseWithError(cmd.ExecuteContext(ctx)) })
	defer running.Wait()
	defer interrupt()
	line, err := bufio.NewReader(out).ReadString('\n')
	out.Close()
	if !strings.HasPrefix(line, "Forwarding from ") {
		t.Fatalf("port-forward printed %q: %v", line, err)
	}
	conn, err := net.Dial("tcp", strings.Fields(line)[2])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintln(conn, "ping")
	if got, err := bufio.NewReader(conn).ReadString('\n'); got != "ping\n" {
		t.Errorf("through the port: %q, %v", got, err)
	}
}
