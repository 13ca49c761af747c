package server

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/joinclient"
	"github.com/mainstay-cluster/mainstay/internal/jointoken"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/node/daemon"
	"github.com/mainstay-cluster/mainstay/server/admin"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

func TestNodesJoinAndRunPods(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, _ := s.startServer(t)
	until(t, running, "the cluster is known", func(r state.Reader) bool { return state.Len[*object.Cluster](r) == 1 })
	token := s.token(t, join.TokenRequest{Role: object.RoleAgent})
	for _, name := range []string{"n1", "n2", "n3"} {
		newTestNode(t, name).startAgent(t, running, token)
	}
	until(t, running, "three nodes are Ready", nodesReady("n1", "n2", "n3"))
	until(t, running, "3 Pods run", servertest.Converged(3))
	for pod := range state.List[*corev1.Pod](running.store.View(), "") {
		if pod.Status.Phase != corev1.PodRunning {
			t.Errorf("pod %s on %s is %s", pod.Name, pod.Spec.NodeName, pod.Status.Phase)
		}
	}
}

// A machine that is a node already needs no token, and a restart touches none of its containers.
func TestAgentRestartsWithoutToken(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, _ := s.startServer(t)
	until(t, running, "the cluster is known", func(r state.Reader) bool { return state.Len[*object.Cluster](r) == 1 })
	m := newTestNode(t, "n1")
	stop := m.startAgent(t, running, s.token(t, join.TokenRequest{Role: object.RoleAgent, Once: true}))
	until(t, running, "3 Pods run", servertest.Converged(3))
	before := len(containerCalls(m.host))
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	m.startAgent(t, running, "")
	until(t, running, "it is Ready again", nodesReady("n1"))
	s.commit(t, map[string]string{"web.yaml": strings.Replace(web, "replicas: 3", "replicas: 4", 1)})
	until(t, running, "4 Pods run", servertest.Converged(4))
	started := 0
	for _, call := range containerCalls(m.host)[before:] {
		if call.Method == "StopContainer" || call.Method == "RemovePod" {
			t.Errorf("P5: the restart made this call: %v", call)
		}
		if call.Method == "StartContainer" {
			started++
		}
	}
	if started != 1 {
		t.Errorf("%d containers were started, want the one that is new", started)
	}
}

func TestAgentJoinErrorsHaveRemedies(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, _ := s.startServer(t)
	until(t, running, "the cluster is known", func(r state.Reader) bool { return state.Len[*object.Cluster](r) == 1 })
	other, err := pki.Open(t.TempDir(), time.Now)
	if err != nil {
		t.Fatal(err)
	}
	good := s.token(t, join.TokenRequest{Role: object.RoleAgent})
	parsed, err := jointoken.Parse(good)
	if err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct{ token, says string }{
		"none":       {"", "mainstay token create --role agent"},
		"no token":   {"sesame", "not a join token"},
		"a server's": {s.token(t, join.TokenRequest{Role: object.RoleServer}), "is for the role server"},
		"another cluster": {strings.Replace(good, parsed.Pin, other.Pin(), 1),
			"CA does not match the token"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newTestNode(t, "n1")
			err := daemon.Run(t.Context(), daemon.Config{
				Servers:  []string{running.localAddress},
				Token:    redact.NewSecret(tc.token),
				DataDir:  m.data,
				NodeName: "n1",
				Log:      slog.New(slog.DiscardHandler),
			})
			if err == nil || !strings.Contains(err.Error(), tc.says) {
				t.Errorf("err = %v, want %q", err, tc.says)
			}
		})
	}
}

// Two agents of one cluster on a host would take each other's containers for their own. The second one must not use up
// its token.
func TestSecondAgentOnHostFailsBeforeJoining(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, _ := s.startServer(t)
	until(t, running, "the cluster is known", func(r state.Reader) bool { return tables.Cluster(r) != nil })
	lock, err := net.Listen("unix", "@mainstay-agent-"+running.ca.Pin()) // as another agent does
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	token, m := s.token(t, join.TokenRequest{Role: object.RoleAgent, Once: true}), newTestNode(t, "n2")
	err = daemon.Run(t.Context(), daemon.Config{
		Servers:  []string{running.localAddress},
		Token:    redact.NewSecret(token),
		DataDir:  m.data,
		NodeName: "n2",
		Log:      slog.New(slog.DiscardHandler),
		Open:     func(string, string) (daemon.Host, error) { return daemon.Host{}, errors.New("it has joined") },
	})
	if err == nil || !strings.Contains(err.Error(), "another agent of") {
		t.Error(err)
	}
	if list := running.gate.Tokens(); len(list) != 1 || list[0].State != join.StateValid {
		t.Errorf("tokens = %+v, want one that is still good", list)
	}
}

// Without a default port, agents would try port 443 forever.
func TestServerAddressesHaveADefaultPort(t *testing.T) {
	t.Parallel()
	want := []string{"s1:7443", "s2:443", "10.0.0.1:7443", "[fe80::1]:7443", "[::1]:7443", "[::1]:9"}
	if diff := cmp.Diff(want, joinclient.WithPorts([]string{"s1", "s2:443", "10.0.0.1", "fe80::1", "[::1]",
		"[::1]:9"})); diff != "" {
		t.Error(diff)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // it logs the addresses before it asks
	var logs bytes.Buffer
	log := slog.New(slog.NewTextHandler(&logs, nil))
	const token = "mainstay1.pin.id.secret"
	_ = Run(ctx, Config{
		Join:    []string{"s1"},
		Token:   redact.NewSecret(token),
		DataDir: t.TempDir(),
		Listen:  "127.0.0.1:0",
		Log:     log,
	})
	_ = daemon.Run(ctx, daemon.Config{
		Servers: []string{"s1"},
		Token:   redact.NewSecret(token),
		DataDir: t.TempDir(),
		Log:     log,
	})
	if strings.Count(logs.String(), "at=[s1:7443]") != 2 {
		t.Errorf("a server and an agent that join say:\n%s", &logs)
	}
}

func TestAdminSocketIsPrivate(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, _ := s.startServer(t)
	until(t, running, "the cluster is known", func(r state.Reader) bool { return state.Len[*object.Cluster](r) == 1 })
	s.token(t, join.TokenRequest{Role: object.RoleAgent})
	info, err := os.Stat(filepath.Join(s.data, "admin.sock"))
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the socket has mode %v (%v), want 0600", info.Mode(), err)
	}
}

func TestTokensAreListedAndRevoked(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, _ := s.startServer(t)
	until(t, running, "the cluster is known", func(r state.Reader) bool { return state.Len[*object.Cluster](r) == 1 })
	local, token := s.admin(), s.token(t, join.TokenRequest{Role: object.RoleAgent})
	parsed, err := jointoken.Parse(token)
	if err != nil {
		t.Fatal(err)
	}
	if known, err := local.RevokeToken(t.Context(), parsed.ID); !known || err != nil {
		t.Errorf("revoked: %t, %v", known, err)
	}
	if known, err := local.RevokeToken(t.Context(), "nothing"); known || err != nil {
		t.Errorf("a token that is not there: %t, %v", known, err)
	}
	list, err := local.Tokens(t.Context())
	if err != nil || len(list) != 1 || list[0].ID != parsed.ID || list[0].State != "revoked" {
		t.Errorf("%+v, %v", list, err)
	}
	if _, err := (admin.Client{DataDir: t.TempDir()}).Tokens(t.Context()); err == nil ||
		!strings.Contains(err.Error(), "--data-dir") {
		t.Errorf("where no server runs: %v", err)
	}
}

// A rejected name is not kept, so the next attempt may use another.
func TestAgentRetriesJoinWithAnotherName(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, _ := s.startServer(t)
	until(t, running, "the cluster is known", func(r state.Reader) bool { return state.Len[*object.Cluster](r) == 1 })
	token := s.token(t, join.TokenRequest{Role: object.RoleAgent})
	newTestNode(t, "n1").startAgent(t, running, token)
	until(t, running, "n1 is Ready", nodesReady("n1"))
	m := newTestNode(t, "n1")
	err := daemon.Run(t.Context(), daemon.Config{
		Servers:  []string{running.localAddress},
		Token:    redact.NewSecret(token),
		DataDir:  m.data,
		NodeName: "n1",
		Log:      slog.New(slog.DiscardHandler),
	})
	if err == nil || !strings.Contains(err.Error(), "--node-name") {
		t.Fatalf("a living node's name: %v, want advice to give another", err)
	}
	m.name = "n2"
	m.startAgent(t, running, token)
	until(t, running, "n2 is Ready, too", nodesReady("n1", "n2"))
}
