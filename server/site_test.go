package server

import (
	"context"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/server/admin"
	"github.com/mainstay-cluster/mainstay/server/agent"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// hung is the timeout for things that must happen. Only a hang takes that long, however busy the machine is.
const hung = 2 * time.Minute

const web = `apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers: [{name: app, image: "hello:1.0"}]
`

// site holds the state that outlives a process: a repository, a data directory, and a host with its containers.
type site struct {
	repo, data string
	host       *runtimetest.Fake
	quiet      time.Duration // as in server
	at         string        // where its server listens; "" is any port
	name       string        // its server's name
	join       []string      // the servers to join
	secret     string        // the join token
	nonVoter   bool
	branch     string
	path       string // the manifests' directory in the repository
	wires      wires
	change     func(*Config) // adjusts the Config; may be nil
}

func newSite(t testing.TB, files map[string]string) *site {
	t.Helper()
	s := &site{
		repo:  filepath.Join(t.TempDir(), "repo"),
		data:  filepath.Join(t.TempDir(), "data"),
		host:  runtimetest.NewFake("hello:1.0", "hello:2.0"),
		quiet: time.Second,
	}
	if out, err := exec.Command("git", "init", "-q", "-b", "main", s.repo).CombinedOutput(); err != nil {
		t.Fatalf("git init: %v\n%s", err, out)
	}
	s.commit(t, files)
	return s
}

func (s *site) commit(t testing.TB, files map[string]string) {
	t.Helper()
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(s.repo, name), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, args := range [][]string{{"add", "-A"},
		{"-c", "user.name=a", "-c", "user.email=a@b", "commit", "-qm", "x"}} {
		if out, err := exec.Command("git", append([]string{"-C", s.repo}, args...)...).CombinedOutput(); err != nil {
			t.Fatalf("git %v: %v\n%s", args, err, out)
		}
	}
}

// start runs a server with a node. stop ends the process and returns its error.
func (s *site) start(t *testing.T) (running *server, stop func() error) {
	return s.run(t, (*server).onlyNode)
}

// control runs a server without a node on the site.
func (s *site) control(t testing.TB) (running *server, stop func() error) {
	return s.run(t, func(*server) []part { return nil })
}

func (s *site) config() Config {
	cfg := Config{
		Git:      gitsync.Config{Repo: s.repo, Branch: s.branch, Path: s.path},
		DataDir:  s.data,
		NodeName: "n1",
		Version:  "test",
		Log:      slog.New(slog.DiscardHandler),
		Name:     s.name,
		Join:     s.join,
		Token:    s.secret,
		NonVoter: s.nonVoter,
		wires:    s.wires,
	}
	if s.change != nil {
		s.change(&cfg)
	}
	return cfg
}

func (s *site) run(t testing.TB, beside func(*server) []part) (running *server, stop func() error) {
	t.Helper()
	at := s.at
	if at == "" {
		at = "127.0.0.1:0"
	}
	listener, err := net.Listen("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	running, err = newServer(t.Context(), s.config(), listener)
	if err != nil {
		t.Fatal(err)
	}
	running.duties.Quiet = s.quiet
	running.open = func(string, string) (agent.Host, error) {
		return agent.Host{Runtime: s.host, Close: func() {}}, nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	begun := make(chan struct{})
	parts := append(beside(running), func(context.Context) error { close(begun); return nil })
	go func() { done <- running.run(ctx, listener, parts...) }()
	select {
	case <-begun: // the admin socket is open
	case err := <-done:
		done <- err // for stop
	}
	stopped := false
	stop = func() error {
		if stopped {
			return nil
		}
		stopped = true
		cancel()
		err := <-done
		running.raft.Close()
		return err
	}
	t.Cleanup(func() {
		if err := stop(); err != nil {
			t.Errorf("the process ended with %v", err)
		}
	})
	return running, stop
}

// admin returns the client that commands such as `mainstay server list` use.
func (s *site) admin() admin.Client { return admin.Client{DataDir: s.data} }

// until waits until the store is as wanted.
func until(t testing.TB, s *server, what string, wanted func(state.Reader) bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hung)
	defer cancel()
	if err := s.store.Await(ctx, wanted); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

// converged reports whether the active revision has converged with n Pods.
func converged(n int) func(state.Reader) bool {
	return func(r state.Reader) bool {
		cluster := tables.Cluster(r)
		if cluster == nil || cluster.Status.Revision == "" || state.Len[*corev1.Pod](r) != n {
			return false
		}
		rev, ok := state.Get[*object.Revision](r, state.Key{Name: cluster.Status.Revision})
		return ok && rev.Status.Phase == object.RevisionConverged
	}
}

func uids(r state.Reader) []string {
	var all []string
	for pod := range state.List[*corev1.Pod](r, "") {
		all = append(all, pod.Name+" "+string(pod.UID))
	}
	return all
}

// touched lists the calls that started or stopped something.
func (s *site) touched() []runtimetest.Call { return touched(s.host) }

func touched(host *runtimetest.Fake) []runtimetest.Call {
	return slices.DeleteFunc(host.Calls(), func(c runtimetest.Call) bool {
		return !slices.Contains([]string{"StartContainer", "StopContainer", "RemoveContainer", "RemovePod",
			"UnpauseContainer"}, c.Method)
	})
}

// kubeconfig waits for the file: it is written while the process starts.
func (s *site) kubeconfig(t *testing.T) string {
	t.Helper()
	path := filepath.Join(s.data, "kubeconfig")
	eventually(t, "there is no kubeconfig", func() bool {
		_, err := os.Stat(path)
		return err == nil
	})
	return path
}

// head returns the repository's newest commit.
func (s *site) head(t *testing.T) string {
	t.Helper()
	out, err := exec.Command("git", "-C", s.repo, "rev-parse", "HEAD").Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}
