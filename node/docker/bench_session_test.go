//go:build integration

package docker

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/remotecommand"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/apiserver/agentproxy"
	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/session"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// BenchmarkFirstPrompt measures the time until a shell prints its prompt: on the engine, as with `docker exec`,
// and from kubectl's client library through a server and an agent, with new TLS connections to both.
func BenchmarkFirstPrompt(b *testing.B) {
	f := newFixture(b)
	p := pod("web", "sleep", "100000")
	id := f.run(b, p).ID
	p.Spec.NodeName = "n1"
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	p.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "main", ContainerID: id, State: running}}
	at := f.serveSessions(b, p) + "/api/v1/namespaces/default/pods/web/exec?command=sh&stdin=1&stdout=1&tty=1"
	config := &rest.Config{BearerToken: "ada", TLSClientConfig: rest.TLSClientConfig{Insecure: true}}
	var direct, through time.Duration
	for b.Loop() {
		direct += untilPrompt(b, func(in io.Reader, out io.Writer) {
			options := container.ExecOptions{Cmd: []string{"sh"}, Tty: true, AttachStdin: true, AttachStdout: true}
			created, err := f.engine.API().ContainerExecCreate(b.Context(), id, options)
			check(b, err)
			terminal := container.ExecAttachOptions{Tty: true}
			conn, err := f.engine.API().ContainerExecAttach(b.Context(), created.ID, terminal)
			check(b, err)
			defer conn.Close()
			go func() { _, _ = io.Copy(conn.Conn, in) }()
			_, _ = io.Copy(out, conn.Reader)
		})
		through += untilPrompt(b, func(in io.Reader, out io.Writer) {
			executor, err := remotecommand.NewWebSocketExecutor(config, http.MethodGet, at)
			check(b, err)
			streams := remotecommand.StreamOptions{Stdin: in, Stdout: out, Tty: true}
			check(b, executor.StreamWithContext(b.Context(), streams))
		})
	}
	b.ReportMetric(direct.Seconds()*1000/float64(b.N), "ms/engine")
	b.ReportMetric((through-direct).Seconds()*1000/float64(b.N), "ms/added")
}

// untilPrompt runs a shell, tells it to exit, and returns how long its first output took.
func untilPrompt(b *testing.B, shell func(in io.Reader, out io.Writer)) (took time.Duration) {
	in, keyboard := io.Pipe()
	screen, out := io.Pipe()
	begun := time.Now()
	var user sync.WaitGroup
	user.Go(func() {
		if _, err := io.ReadFull(screen, make([]byte, 1)); err != nil {
			b.Error(err)
			return
		}
		took = time.Since(begun)
		user.Go(func() { _, _ = io.WriteString(keyboard, "exit\n") })
		_, _ = io.Copy(io.Discard, screen)
	})
	shell(in, out)
	out.Close()
	keyboard.Close()
	user.Wait()
	return took
}

// serveSessions starts a server and the sessions of an agent for one Pod, and returns the server's URL.
func (f *fixture) serveSessions(b *testing.B, p *corev1.Pod) string {
	log := slog.New(slog.DiscardHandler)
	sessions := session.New(f.Runtime, b.TempDir(), log)
	var running sync.WaitGroup
	b.Cleanup(running.Wait)
	running.Go(func() {
		_ = sessions.Run(b.Context(), session.Agent{
			Pod:     func(types.UID) *corev1.Pod { return p },
			Changed: func(types.UID) {},
			Record:  func(*corev1.Pod, string, string) {},
		})
	})
	agent := httptest.NewTLSServer(sessions)
	b.Cleanup(agent.Close)
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
	node.Annotations = map[string]string{agentproxy.AddressAnnotation: agent.Listener.Addr().String()}
	binding := &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "ada"},
		Subjects:   []rbacv1.Subject{{Kind: "User", Name: "ada"}},
		RoleRef:    rbacv1.RoleRef{Kind: "ClusterRole", Name: "edit"},
	}
	home := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	home.Status.Level = object.Level
	store := statetest.New(b, home, p.DeepCopy(), node)
	statetest.Put(b, store, binding)
	byName := func(_ context.Context, token string) (auth.Identity, bool, error) {
		return auth.Identity{Name: token}, true, nil
	}
	server := httptest.NewTLSServer(apiserver.New(apiserver.Config{
		Store:  store,
		Log:    log,
		Tokens: []auth.TokenAuthenticator{byName},
		Agents: toServer{agent},
	}))
	b.Cleanup(server.Close)
	return server.URL
}

// toServer sends every request to one server.
type toServer struct{ *httptest.Server }

func (s toServer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Host = s.Listener.Addr().String()
	return s.Client().Transport.RoundTrip(r)
}
