package cli

import (
	"bufio"
	"bytes"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/apiserver/agentproxy"
	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/session"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// startSessions serves EchoPod with the debug container d1 to ada, who has the role edit. A followed log has one line
// and never ends. A Namespace called revoked revokes her credentials.
func startSessions(t *testing.T) *testCluster {
	t.Helper()
	pod := clitest.EchoPod()
	sessions := startAgent(t, pod)
	agent := roundTrip(func(r *http.Request) (*http.Response, error) {
		if !strings.HasPrefix(r.URL.Path, nodeproto.PathLogs) {
			return sessions.RoundTrip(r)
		}
		out, in := io.Pipe()
		go func() {
			_, _ = io.WriteString(in, r.URL.Path+"\n") // it fails only if the request has ended
			if r.URL.Query().Has("follow") {
				<-r.Context().Done()
			}
			in.CloseWithError(r.Context().Err())
		}()
		return &http.Response{StatusCode: http.StatusOK, Body: out}, nil
	})
	shown := pod.DeepCopy()
	shown.Spec.EphemeralContainers = make([]corev1.EphemeralContainer, 1)
	shown.Spec.EphemeralContainers[0].Name = "d1"
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
	node.Annotations = map[string]string{agentproxy.AddressAnnotation: "n1:7444"}
	home := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	home.Status.Level = object.Level
	c := startWith(t, func(cfg *apiserver.Config) {
		cfg.Agents = agent
		cfg.Revoked = func(view state.Reader, _ *x509.Certificate) bool {
			_, revoked := state.Get[*corev1.Namespace](view, state.Key{Name: "revoked"})
			return revoked
		}
	}, home, shown, node)
	statetest.Put(t, c.store, &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "ada"},
		Subjects:   []rbacv1.Subject{{Kind: "User", Name: "ada"}},
		RoleRef:    rbacv1.RoleRef{Kind: "ClusterRole", Name: "edit"},
	})
	return c
}

// start starts a command and returns the first line that it prints. end waits until it has ended.
func (c *testCluster) start(t *testing.T, cmdline string) (line string, end func() outcome) {
	t.Helper()
	out, in := io.Pipe()
	ended := make(chan outcome, 1)
	go func() {
		var errOut bytes.Buffer
		args := slices.Insert(strings.Fields(cmdline), 1, "--kubeconfig", c.kubeconfig)
		code := command.Execute(t.Context(), testRoot(in, &errOut), args)
		in.Close()
		ended <- outcome{code: code, err: errOut.String()}
	}()
	line, _ = bufio.NewReader(out).ReadString('\n') // empty if the command has failed
	go func() { _, _ = io.Copy(io.Discard, out) }()
	return line, func() outcome { return <-ended }
}

func expectFailure(t *testing.T, got outcome, want string) {
	t.Helper()
	if got.code != command.ExitError || !strings.Contains(got.err, want) {
		t.Errorf("got %+v, want the error %q", got, want)
	}
}

func TestSessionDisconnectReportsReason(t *testing.T) {
	const exec, forward = "exec web -- hang", "port-forward --address=127.0.0.1 web :echo"
	c := startSessions(t)
	_, execEnd := c.start(t, exec)
	_, forwardEnd := c.start(t, forward)
	_, logEnd := c.start(t, "logs -f web")
	statetest.Update(t, c.store, func(tx *state.Txn) {
		binding, _ := state.Get[*rbacv1.ClusterRoleBinding](tx, state.Key{Name: "ada"})
		tx.Delete(binding)
	})
	expectFailure(t, execEnd(), "disconnected: you no longer have permission for pods/exec in namespace default")
	expectFailure(t, forwardEnd(),
		"disconnected: you no longer have permission for pods/portforward in namespace default")
	for _, command := range []string{exec, forward} {
		_, end := c.start(t, command)
		expectFailure(t, end(), "\nkind: RoleBinding\n")
	}
	statetest.Put(t, c.store, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "revoked"}})
	expectFailure(t, logEnd(), "the log stream of web was interrupted: the certificate of ada has been revoked")
}

func TestPortForwardToClosedPort(t *testing.T) {
	line, end := startSessions(t).start(t, "port-forward --address=127.0.0.1 web :81")
	conn, err := net.Dial("tcp", strings.Fields(line)[2])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	expectFailure(t, end(), "forward to pod web: nothing listens on port 81 in the Pod")
}

func TestLogsOfDebugContainer(t *testing.T) {
	line, end := startSessions(t).start(t, "logs web -c d1")
	if got := end(); got.code != command.ExitOK || !strings.HasSuffix(line, "/web/d1\n") {
		t.Errorf("printed %q, %+v", line, got)
	}
}

func TestSessionArgumentErrors(t *testing.T) {
	for line, want := range map[string]string{
		"exec web":                            "and a command are required",
		"exec --entrypoint sh web":            "--entrypoint requires --fresh",
		"exec web ls -l":                      "no cluster found",
		"exec --fresh --entrypoint ls web -l": "no cluster found",
	} {
		expectFailure(t, run(t, strings.Fields(line)...), want)
	}
	service := &corev1.Service{}
	service.Spec.Ports = []corev1.ServicePort{{Name: "http", Port: 80, TargetPort: intstr.FromInt32(8080)}, {Port: 81}}
	_, err := session.ResolvePort("18080:8080", service, clitest.EchoPod())
	if err == nil || !strings.HasSuffix(err.Error(), "; it has 80 (http), 81") {
		t.Errorf("a port that the Service lacks: %v", err)
	}
}
