package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/datadir"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/node/daemon"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// This is the main job from end to end: the real git and the real store on Raft, the controllers, the scheduler and an
// agent. Only the container engine is a fake.
func TestCommitToRunningPods(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, _ := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	checkRunningContainers(t, s.host, "hello:1.0", 3)
	before := servertest.UIDs(running.store.View())
	s.commit(t, map[string]string{"web.yaml": strings.Replace(web, "1.0", "2.0", 1)})
	until(t, running, "3 new Pods run", func(r state.Reader) bool {
		for _, uid := range servertest.UIDs(r) {
			if slices.Contains(before, uid) {
				return false
			}
		}
		return servertest.Converged(3)(r)
	})
	checkRunningContainers(t, s.host, "hello:2.0", 3)
}

// checkRunningContainers checks how many containers of an image the engine runs.
func checkRunningContainers(t *testing.T, engine *runtimetest.Fake, image string, want int) {
	t.Helper()
	pods, err := engine.Pods(t.Context())
	must(t, err)
	got := 0
	for _, pod := range pods {
		for _, c := range pod.Containers {
			if c.Image == image && c.State == runtime.Running {
				got++
			}
		}
	}
	if got != want {
		t.Errorf("%d containers run %s, want %d", got, image, want)
	}
}

func TestRestartTouchesNothingAndWritesNoRevision(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, stop := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	before, calls := servertest.UIDs(running.store.View()), len(s.containerCalls())
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	running, _ = s.startUp(t)
	until(t, running, "3 Pods run again", servertest.Converged(3))
	if after := servertest.UIDs(running.store.View()); !slices.Equal(before, after) {
		t.Errorf("pods = %v, want %v", after, before)
	}
	if got := s.containerCalls(); len(got) != calls {
		t.Errorf("P5: the restart made these calls: %v", got[calls:])
	}
	if n := state.Len[*object.Revision](running.store.View()); n != 1 {
		t.Errorf("%d revisions, want 1", n)
	}
}

func TestMovedServerIsNotItsOwnPeer(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, stop := s.startServer(t)
	until(t, running, "the server is known", func(r state.Reader) bool { return state.Len[*object.Server](r) == 1 })
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	running, _ = s.startServer(t) // on another port
	if others := running.peers.OtherAddresses(t.Context()); len(others) != 0 {
		t.Errorf("others = %v, want none: it is alone", others)
	}
}

func TestRebuildAdoptsDeclaredPodsAndPrunesOthers(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web, "old.yaml": strings.ReplaceAll(web, "web", "old")})
	running, stop := s.startUp(t)
	until(t, running, "6 Pods run", servertest.Converged(6))
	before, calls := servertest.UIDs(running.store.View()), len(s.containerCalls())
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(s.data); err != nil {
		t.Fatal(err)
	}
	s.commit(t, map[string]string{"old.yaml": "# nothing any more\n"})
	running, _ = s.startUp(t)
	until(t, running, "3 Pods are left", servertest.Converged(3))
	for _, uid := range servertest.UIDs(running.store.View()) {
		if !slices.Contains(before, uid) {
			t.Errorf("pod %s is new", uid)
		}
	}
	for _, call := range s.containerCalls()[calls:] {
		if call.Method == "StartContainer" {
			t.Errorf("the rebuild started %v", call)
		}
	}
}

// While a cluster is being rebuilt from a repository that cannot be read, nothing is decided, so nothing is stopped
// (P3).
func TestRebuildWithoutItsRepositoryStopsNothing(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web,
		"mainstay.yaml": "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: prod}\n"})
	running, stop := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	calls := len(s.containerCalls())
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(s.data); err != nil {
		t.Fatal(err)
	}
	s.commit(t, map[string]string{"web.yaml": "kind: Nonsense\n"})
	running, _ = s.startUp(t)
	until(t, running, "the commit is rejected", func(r state.Reader) bool {
		return state.Len[*object.Revision](r) == 1
	})
	if got := s.containerCalls(); len(got) != calls {
		t.Errorf("P3: these calls were made: %v", got[calls:])
	}
	if got := state.Len[*corev1.Pod](running.store.View()); got != 3 {
		t.Errorf("%d Pods are known, want the 3 that run", got)
	}
	s.commit(t, map[string]string{"web.yaml": web})
	until(t, running, "the next good commit adopts them", servertest.Converged(3))
	if got := s.containerCalls(); len(got) != calls {
		t.Errorf("adoption made these calls: %v", got[calls:])
	}
}

func TestAPIRequiresClusterCertificate(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, _ := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	config, err := clientcmd.BuildConfigFromFlags("", s.kubeconfig(t))
	if err != nil {
		t.Fatal(err)
	}
	viewer, err := rest.HTTPClientFor(config)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(running.ca.CertPEM())
	nobody := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	for _, tc := range []struct {
		name   string
		client *http.Client
		path   string
		want   int
	}{
		{"anyone may ask for health", nobody, "/healthz", 200},
		{"anyone may ask for readiness", nobody, "/readyz", 200},
		{"nobody reads without a certificate", nobody, "/api/v1/pods", 401},
		{"nor metrics", nobody, "/metrics", 401},
		{"a viewer reads", viewer, "/api/v1/pods", 200},
		{"and sees metrics", viewer, "/metrics", 200},
		{"but is no node", viewer, "/mainstay/v1/node/pods", 403},
	} {
		t.Run(tc.name, func(t *testing.T) {
			response, err := tc.client.Get("https://" + running.localAddress + tc.path)
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			if body, _ := io.ReadAll(response.Body); response.StatusCode != tc.want {
				t.Errorf("%s responds with %d, want %d: %s", tc.path, response.StatusCode, tc.want, body)
			}
		})
	}
}

func TestMetricsContainNoObjectNames(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": strings.ReplaceAll(web, "name: web", "name: very-own-name")})
	running, _ := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	families, err := running.registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	text := ""
	for _, family := range families {
		text += family.String() + "\n"
	}
	for _, name := range []string{
		"mainstay_revision_lag_seconds",
		"mainstay_revision_converge_seconds",
		"mainstay_reconcile_duration_seconds",
		"mainstay_reconcile_queue_depth",
		"mainstay_raft_append_seconds",
		"mainstay_store_objects",
		"mainstay_store_version",
		"mainstay_node_actions_total",
		"mainstay_api_requests_total",
	} {
		if !strings.Contains(text, name) {
			t.Errorf("there is no metric %s", name)
		}
	}
	if strings.Contains(text, "very-own-name") {
		t.Error("a label names an object")
	}
}

func TestUpRejectsMissingRepositoryEarly(t *testing.T) {
	t.Parallel()
	data := filepath.Join(t.TempDir(), "data")
	err := Up(t.Context(), Config{
		Git:     gitsync.Config{Repo: "/no/such/place"},
		DataDir: data,
		Listen:  "127.0.0.1:0",
		Log:     slog.New(slog.DiscardHandler),
	})
	if err == nil || !strings.Contains(err.Error(), "/no/such/place") {
		t.Errorf("err = %v, want one that names the path", err)
	}
	if _, err := os.Stat(data); err == nil {
		t.Error("the data directory was created")
	}
}

// A server with another cluster's data cannot join. The error must say so, rather than ask for a repository.
func TestJoinRejectsAnotherServersDataDirectory(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	if err := (datadir.Server{Name: "s1"}).Save(data); err != nil {
		t.Fatal(err)
	}
	err := Run(t.Context(), Config{
		DataDir: data,
		Join:    []string{"s2"},
		Token:   redact.NewSecret("any"),
		Listen:  "127.0.0.1:0",
		Log:     slog.New(slog.DiscardHandler),
	})
	if err == nil || !strings.Contains(err.Error(), "belongs to server s1") ||
		!strings.Contains(err.Error(), "use an empty --data-dir") {
		t.Error(err)
	}
}

func TestDockerHostIsValidatedEarly(t *testing.T) {
	t.Parallel()
	data := filepath.Join(t.TempDir(), "data")
	over, cancel := context.WithCancel(t.Context())
	cancel() // so that nothing waits for the engine
	for name, run := range map[string]func() error{
		"up": func() error {
			return Up(over, Config{
				Git:        gitsync.Config{Repo: t.TempDir()},
				DataDir:    data,
				Listen:     "127.0.0.1:0",
				DockerHost: "nonsense",
				Log:        slog.New(slog.DiscardHandler),
			})
		},
		"agent": func() error {
			return daemon.Run(over, daemon.Config{
				Servers:    []string{"127.0.0.1:1"},
				DataDir:    data,
				DockerHost: "nonsense",
				Log:        slog.New(slog.DiscardHandler),
			})
		},
	} {
		if err := run(); err == nil || !strings.Contains(err.Error(), `docker host "nonsense"`) {
			t.Errorf("%s: err = %v, want one that names the address", name, err)
		}
		if _, err := os.Stat(data); err == nil {
			t.Errorf("%s: the data directory was created", name)
		}
	}
}

func TestCleanupWithoutClusterCreatesNothing(t *testing.T) {
	t.Parallel()
	data := filepath.Join(t.TempDir(), "data")
	err := Cleanup(t.Context(), Config{DataDir: data, Log: slog.New(slog.DiscardHandler)})
	if err == nil || !strings.Contains(err.Error(), data) || !strings.Contains(err.Error(), "--repo") {
		t.Errorf("err = %v, want one that names the directory and a remedy", err)
	}
	if _, err := os.Stat(data); err == nil {
		t.Error("the data directory was created")
	}
}

func TestPortInUseErrorHasRemedy(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	err = Up(t.Context(), Config{
		Git:     gitsync.Config{Repo: t.TempDir()},
		DataDir: t.TempDir(),
		Listen:  taken.Addr().String(),
		Log:     slog.New(slog.DiscardHandler),
	})
	if err == nil || !strings.Contains(err.Error(), "--listen") {
		t.Errorf("err = %v, want one that names --listen", err)
	}
}
