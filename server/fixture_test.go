package server

import (
	"cmp"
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

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object/uptime"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/node/daemon"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/server/admin"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

// hangTimeout is the timeout for things that must happen. Only a hang takes that long, however busy the machine is.
const hangTimeout = 2 * time.Minute

func TestMain(m *testing.M) { servertest.Main(m) }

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

// fixture holds the state that outlives a process: a repository, a data directory, and a host with its containers.
type fixture struct {
	repo, data string
	host       *runtimetest.Fake
	quiet      time.Duration // the leader's quiet period
	at         string        // a reserved address for its server; "" is a new one for each start
	name       string        // its server's name
	join       []string      // the servers to join
	joinToken  string        // the join token
	nonVoter   bool
	branch     string
	path       string // the manifests' directory in the repository
	wires      testHooks
	configure  func(*Config) // adjusts the Config; may be nil
	beforeRun  func(*server) // is called when the server exists, but none of its parts runs yet; may be nil
}

func newFixture(t testing.TB, files map[string]string) *fixture {
	t.Helper()
	s := &fixture{
		repo:  filepath.Join(t.TempDir(), "repo"),
		data:  filepath.Join(t.TempDir(), "data"),
		host:  runtimetest.NewFake("hello:1.0", "hello:2.0").WithHeadStart(uptime.Minimum),
		quiet: time.Second,
	}
	if out, err := exec.Command("git", "init", "-q", "-b", "main", s.repo).CombinedOutput(); err != nil {
		t.Fatalf("git init: %v\n%s", err, out)
	}
	s.commit(t, files)
	return s
}

func (s *fixture) commit(t testing.TB, files map[string]string) {
	t.Helper()
	for name, content := range files {
		if err := os.MkdirAll(filepath.Join(s.repo, filepath.Dir(name)), 0o755); err != nil {
			t.Fatal(err)
		}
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

// startUp runs a server with a node. stop ends the process and returns its error.
func (s *fixture) startUp(t *testing.T) (running *server, stop func() error) {
	return s.run(t, (*server).addLocalNode)
}

// startServer runs a server without a node on the fixture.
func (s *fixture) startServer(t testing.TB) (running *server, stop func() error) {
	return s.run(t, func(*server) []part { return nil })
}

func (s *fixture) config() Config {
	cfg := Config{
		Git:      gitsync.Config{Repo: s.repo, Branch: s.branch, Path: s.path},
		DataDir:  s.data,
		NodeName: "n1",
		Version:  "test",
		Log:      slog.New(slog.DiscardHandler),
		Name:     s.name,
		Join:     s.join,
		Token:    redact.NewSecret(s.joinToken),
		NonVoter: s.nonVoter,
		hooks:    s.wires,
	}
	cfg.hooks.electionTimeout = cmp.Or(cfg.hooks.electionTimeout, stableElectionTimeout)
	if s.configure != nil {
		s.configure(&cfg)
	}
	return cfg
}

func (s *fixture) run(t testing.TB, beside func(*server) []part) (running *server, stop func() error) {
	t.Helper()
	listener := s.listen(t)
	running, err := newServer(t.Context(), s.config(), listener)
	if err != nil {
		t.Fatal(err)
	}
	running.runner.QuietPeriod = s.quiet
	running.openHost = func(string, string) (daemon.Host, error) {
		return daemon.Host{Runtime: s.host, Close: func() {}}, nil
	}
	if s.beforeRun != nil {
		s.beforeRun(running)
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

// listen opens the server's port. It retries, because a git process that another test is just starting may still share
// the socket of the server's last run.
func (s *fixture) listen(t testing.TB) (listener net.Listener) {
	t.Helper()
	if s.at == "" {
		return testport.Listen(t)
	}
	eventually(t, "cannot listen on "+s.at, func() bool {
		var err error
		listener, err = net.Listen("tcp", s.at)
		return err == nil
	})
	return listener
}

// admin returns the client that commands such as `mainstay server list` use.
func (s *fixture) admin() admin.Client { return admin.Client{DataDir: s.data} }

// until waits until the store is as wanted.
func until(t testing.TB, s *server, what string, wanted func(state.Reader) bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	defer cancel()
	if err := s.store.Await(ctx, wanted); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

// eventually polls a condition that cannot be observed in a store.
func eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(hangTimeout); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal(what)
		}
	}
}

// retry repeats an operation until it succeeds. It is for operations that first probe other servers, and fail if a busy
// machine delays a response.
func retry(t *testing.T, operation func() error) {
	t.Helper()
	deadline := time.Now().Add(hangTimeout)
	for err := operation(); err != nil; err = operation() {
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// background runs a client, and returns the channel for its result.
func background(run func() error) <-chan error {
	ended := make(chan error, 1)
	go func() { ended <- run() }()
	return ended
}

// containerCalls lists the calls that started or stopped something.
func (s *fixture) containerCalls() []runtimetest.Call { return containerCalls(s.host) }

func containerCalls(host *runtimetest.Fake) []runtimetest.Call {
	return slices.DeleteFunc(host.Calls(), func(c runtimetest.Call) bool {
		return !slices.Contains([]string{"StartContainer", "StopContainer", "RemoveContainer", "RemovePod",
			"UnpauseContainer"}, c.Method)
	})
}

// kubeconfig waits for the file: it is written while the process starts.
func (s *fixture) kubeconfig(t *testing.T) string {
	t.Helper()
	path := filepath.Join(s.data, "kubeconfig")
	eventually(t, "there is no kubeconfig", func() bool {
		_, err := os.Stat(path)
		return err == nil
	})
	return path
}

// head returns the repository's newest commit.
func (s *fixture) head(t *testing.T) string {
	t.Helper()
	out, err := exec.Command("git", "-C", s.repo, "rev-parse", "HEAD").Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}
