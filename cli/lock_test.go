package cli

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/go-git/go-git/v5"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

func TestLockPinsUpdatesAndRemovesInputs(t *testing.T) {
	for _, variable := range []string{"XDG_CACHE_HOME", "XDG_CONFIG_HOME"} {
		t.Setenv(variable, t.TempDir())
	}
	var version atomic.Int32
	host := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		const text = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: %s}\ndata: {v: '%d'}\n"
		fmt.Fprintf(w, text, r.URL.Path[1:], version.Load())
	}))
	defer host.Close()
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(code int, want, command string, args ...string) string {
		t.Helper()
		got := run(t, append([]string{command, dir}, args...)...)
		if got.code != code || !strings.Contains(got.out+got.err, want) {
			t.Fatalf("%s %v: code %d: %s%s", command, args, got.code, got.out, got.err)
		}
		return got.out
	}
	files := func() []string {
		names, _ := filepath.Glob(filepath.Join(dir, ".mainstay", "remote", "*.data"))
		return names
	}
	kustomization := filepath.Join(dir, "kustomization.yaml")
	write(kustomization, fmt.Sprintf("resources: ['%s/a.yaml', '%[1]s/b.yaml']\n", host.URL))
	if out := expect(1, "", "lint", "--offline", "-o", "json"); strings.Count(out, `"Unavailable"`) != 1 {
		t.Errorf("want one problem for the host: %s", out)
	}
	expect(1, "+ "+host.URL+"/a.yaml", "lock", "--check")
	if len(files()) > 0 {
		t.Errorf("--check has written %v", files())
	}
	expect(0, "2 inputs locked", "lock")
	expect(0, "", "lock", "--check")
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	expect(0, "2 objects", "lint", "--offline")

	write(files()[0], "edited")
	expect(1, "differs from its digest", "lint", "--offline")
	expect(1, "out of date", "lock", "--check")
	expect(0, "2 inputs locked", "lock")
	version.Add(1)
	if out := expect(0, "2 inputs locked", "lock"); out != "" {
		t.Errorf("the lock has moved: %s", out)
	}
	if out := expect(0, "+ "+host.URL+"/a.yaml", "lock", "--update", "a.yaml"); strings.Contains(out, "b.yaml") {
		t.Errorf("another input has moved: %s", out)
	}
	expect(2, `no remote input is named "c"`, "lock", "--update", "c")

	write(kustomization, fmt.Sprintf("resources: ['%s/a.yaml', '%[1]s/c.yaml']\n", host.URL))
	if got := run(t, "lint", dir); got.code != 0 || strings.Count(got.err, "lacks") != 1 {
		t.Errorf("want a note for the new input: %+v", got)
	}
	expect(1, "+ "+host.URL+"/c.yaml", "lock", "--check")

	write(kustomization, fmt.Sprintf("resources: ['%s/a.yaml']\n", host.URL))
	if expect(0, "- "+host.URL+"/b.yaml", "lock"); len(files()) != 1 {
		t.Errorf("files = %v", files())
	}
}

func TestP8PlanTakesClusterRepositoryForOwnAddress(t *testing.T) {
	cluster := clitest.ClusterAt(commit1, "")
	cluster.Status.Repo = "https://example.com/ops.git"
	c := startCluster(t, cluster)
	inDirectory(t, ownRepository(cluster.Status.Repo))
	if _, err := git.PlainInit(".", false); err != nil {
		t.Fatal(err)
	}
	if got := c.run(t, "plan", "--offline", "root"); got.code != 0 {
		t.Fatalf("%+v", got)
	}
	if sent := c.planRequest(t); sent.Sources["apps/web/a.yaml"] == nil {
		t.Errorf("the application's file is not uploaded: %+v", sent)
	}
}

// clusterWithChart starts a cluster that runs version 1.10.0 of a private chart, whose host also has 3.0.0. It changes
// into a directory that asks for any version. The host responds with status, unless that is 0.
func clusterWithChart(t *testing.T, status *atomic.Int32, running string) *testCluster {
	for _, variable := range []string{"XDG_CACHE_HOME", "XDG_CONFIG_HOME"} {
		t.Setenv(variable, t.TempDir())
	}
	archive := func(version, value string) []byte {
		return remote.Pack(map[string][]byte{
			"db/Chart.yaml":       []byte("apiVersion: v2\nname: db\nversion: " + version + "\n"),
			"db/templates/a.yaml": []byte(configMap("a", value)),
		})
	}
	files := map[string][]byte{
		"/index.yaml": []byte("entries: {db: [{version: 3.0.0, urls: [new]}, {version: 1.10.0, urls: [old]}]}"),
		"/old":        archive("1.10.0", "published"),
		"/new":        archive("3.0.0", "published"),
	}
	host := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(cmp.Or(int(status.Load()), http.StatusOK))
		w.Write(files[r.URL.Path])
	}))
	t.Cleanup(host.Close)
	inDirectory(t, map[string]string{"app.yaml": `apiVersion: argoproj.io/v1alpha1
kind: Application
metadata: {name: db}
spec: {destination: {namespace: default}, source: {repoURL: "` + host.URL + `", chart: db, targetRevision: "*"}}
`})
	input := remote.Request{Ref: remote.Ref{Type: remote.Chart, URL: host.URL, Name: "db", Version: "*"}}.Input()
	input.Resolved, input.Digest = "1.10.0", remote.DigestOf(archive("1.10.0", running))
	input.Secrets = []string{"default/login"}
	active := clitest.Revision(commit1, 1, object.RevisionConverged)
	active.Spec.Inputs = []object.RemoteInput{input}
	return startCluster(t, clitest.ClusterAt(commit1, active.Name), active)
}

func TestLockPinsTheVersionThatRuns(t *testing.T) {
	c := clusterWithChart(t, new(atomic.Int32), "published")
	if got := c.run(t, "lock"); got.code != 0 || !strings.Contains(got.out, "db 1.10.0") {
		t.Errorf("lock: %+v", got)
	}
	if got := c.run(t, "lock", "--update"); got.code != 0 || !strings.Contains(got.out, "db 3.0.0") {
		t.Errorf("lock --update: %+v", got)
	}
	if err := os.Remove(remote.LockFile); err != nil {
		t.Fatal(err)
	}
	if got := run(t, "lock"); got.code != 0 || !strings.Contains(got.err, "got their newest versions") {
		t.Errorf("without a cluster: %+v", got)
	}
}

func TestRepublishedChartIsNeitherLockedNorPlanned(t *testing.T) {
	c := clusterWithChart(t, new(atomic.Int32), "earlier")
	if got := c.run(t, "plan", "."); got.code != 2 || !strings.Contains(got.err, "was published anew") {
		t.Errorf("plan: %+v", got)
	}
	if got := c.run(t, "lock"); got.code != 1 || !strings.Contains(got.err, "lock --update db") {
		t.Errorf("lock: %+v", got)
	}
}

func TestPlanWithoutLoginGivesNoVerdict(t *testing.T) {
	var status atomic.Int32
	c := clusterWithChart(t, &status, "published")
	for _, code := range []int32{http.StatusUnauthorized, http.StatusNotFound} {
		status.Store(code)
		got := c.run(t, "plan", ".")
		if got.code != 2 || !strings.Contains(got.err, "cannot be planned here") {
			t.Errorf("status %d: %+v", code, got)
		}
	}
}
