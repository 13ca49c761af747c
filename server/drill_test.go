package server

import (
	"fmt"
	"io"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/datadir"
	"github.com/mainstay-cluster/mainstay/node/daemon"
	"github.com/mainstay-cluster/mainstay/server/drill"
)

// expectDrill runs a drill on the fixture's fake host, and checks its report.
func (s *fixture) expectDrill(t *testing.T, texts ...string) {
	t.Helper()
	cfg := s.config()
	cfg.hooks.openHost = func(cluster, _ string) (daemon.Host, error) {
		if !strings.HasPrefix(cluster, "drill-") {
			t.Errorf("the containers get the id %s, so the real cluster would adopt them", cluster)
		}
		return daemon.Host{Runtime: s.host, Close: func() {}}, nil
	}
	declared, err := gitsync.ReadCluster(t.Context(), cfg.Git)
	must(t, err)
	report, err := runDrill(t.Context(), cfg, drill.New(t.Output()), declared)
	must(t, err)
	var out strings.Builder
	report.Print(&out)
	for _, text := range texts {
		if !strings.Contains(out.String(), text) {
			t.Errorf("the report lacks %q:\n%s", text, &out)
		}
	}
}

const drilledSettings = `apiVersion: mainstay.dev/v1alpha1
kind: Cluster
metadata: {name: prod}
spec:
  id: repo-0123456789
  forge: {kind: gitea, url: "%s/ops/deploy"}
  alerts: {heartbeat: {secretRef: {name: monitor}}}
`

const drilledObjects = `{apiVersion: v1, kind: Node, metadata: {name: big}}
---
{apiVersion: v1, kind: Secret, metadata: {name: monitor}, stringData: {url: "%s/heartbeat"}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: bills}
spec:
  schedule: "* * * * *"
  jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: a, image: "hello:1.0"}]}}}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: exporter}
spec:
  selector: {matchLabels: {app: exporter}}
  template:
    metadata: {labels: {app: exporter}}
    spec: {hostNetwork: true, containers: [{name: a, image: "hello:1.0"}]}
`

func TestDrillRecoversOnOneNodeAndTellsNobody(t *testing.T) {
	t.Parallel()
	outside := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the drill sent %s %s", r.Method, r.URL)
	}))
	defer outside.Close()
	s := newFixture(t, map[string]string{
		"mainstay.yaml": fmt.Sprintf(drilledSettings, outside.URL),
		"objects.yaml":  fmt.Sprintf(drilledObjects, outside.URL),
		"web.yaml":      web + "      nodeName: big\n",
	})
	webhooks, token := filepath.Join(t.TempDir(), "webhooks"), filepath.Join(t.TempDir(), "token")
	must(t, os.WriteFile(webhooks, []byte("slack "+outside.URL+"/webhook\n"), 0o600))
	must(t, os.WriteFile(token, []byte("token"), 0o600))
	s.configure = func(cfg *Config) {
		cfg.Webhooks = webhooks
		cfg.ForgeToken, cfg.ForgeURL = token, outside.URL
	}
	s.expectDrill(t, "The drill passed", "Workloads recovered: 1 of 1",
		"CronJob default/bills: a drill runs no CronJob", "DaemonSet default/exporter: it needs access to its node")
	pods, err := s.host.Pods(t.Context())
	if err != nil || len(pods) != 1 {
		t.Errorf("%d Pods run, want one of web; error %v", len(pods), err)
	}
}

func TestDrillReportsRejectedCommit(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web + "      hostNetwerk: true\n"})
	s.expectDrill(t, "is rejected", "web.yaml:11:", "The drill failed")
}

func TestP13DrillAndRealClusterShareNoDataDirectory(t *testing.T) {
	t.Parallel()
	cfg := newFixture(t, map[string]string{"web.yaml": web}).config()
	cfg.DataDir = filepath.Join(t.TempDir(), "data")
	cfg.DockerHost = "unix://" + filepath.Join(t.TempDir(), "none.sock")
	cfg.Listen = "no address"
	store := filepath.Join(cfg.DataDir, "raft")
	expectError := func(err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error = %v, want %q", err, want)
		}
	}

	must(t, os.MkdirAll(store, 0o700))
	_, err := Drill(t.Context(), cfg, io.Discard)
	expectError(err, "may belong to a real cluster")
	expectError(CleanupDrill(t.Context(), cfg), "there is no drill")
	must(t, os.Remove(store))

	must(t, datadir.MarkDrill(cfg.DataDir))
	must(t, os.Mkdir(store, 0o700))
	expectError(Run(t.Context(), cfg), "belongs to a recovery drill")
	must(t, Cleanup(t.Context(), cfg))
	must(t, os.Remove(cfg.DataDir)) // it is empty
}

func TestDrillReadsPrivateRepositoriesFromTheirHost(t *testing.T) {
	t.Parallel()
	app := newFixture(t, map[string]string{"compose.yaml": "services: {web: {image: hello:1.0, restart: always}}\n"})
	s := newFixture(t, map[string]string{
		"mainstay.yaml": "{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: a}, " +
			"spec: {follow: [app]}}",
		".gitmodules": "[submodule \"app\"]\npath = app\nurl = ./app\n",
	})
	must(t, os.Rename(app.repo, filepath.Join(s.repo, "app")))
	s.commit(t, nil)
	git, _ := exec.LookPath("git")
	env := []string{"GIT_PROJECT_ROOT=" + filepath.Dir(s.repo), "GIT_HTTP_EXPORT_ALL=1"}
	backend := &cgi.Handler{Path: git, Args: []string{"http-backend"}, Env: env}
	host := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "hunter2" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		backend.ServeHTTP(w, r)
	}))
	defer host.Close()
	token := filepath.Join(t.TempDir(), "token")
	must(t, os.WriteFile(token, []byte("hunter2"), 0o600))
	s.configure = func(cfg *Config) { cfg.Git.Repo, cfg.Git.TokenFile = host.URL+"/repo", token }
	s.expectDrill(t, "The drill passed", "1 of 1")
}
