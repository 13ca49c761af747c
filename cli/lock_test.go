package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/go-git/go-git/v5"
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
	expect(0, "2 inputs locked", "lock")
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	expect(0, "2 objects", "lint", "--offline")

	write(files()[0], "edited")
	expect(1, "differs from its digest", "lint", "--offline")
	expect(0, "2 inputs locked", "lock")
	version.Add(1)
	if out := expect(0, "2 inputs locked", "lock"); out != "" {
		t.Errorf("the lock has moved: %s", out)
	}
	if out := expect(0, "+ "+host.URL+"/a.yaml", "lock", "--update", "a.yaml"); strings.Contains(out, "b.yaml") {
		t.Errorf("another input has moved: %s", out)
	}
	expect(2, `no remote input is named "c"`, "lock", "--update", "c")

	write(kustomization, fmt.Sprintf("resources: ['%s/a.yaml']\n", host.URL))
	if expect(0, "- "+host.URL+"/b.yaml", "lock"); len(files()) != 1 {
		t.Errorf("files = %v", files())
	}
}

func TestP8PlanTakesClusterRepositoryForOwnAddress(t *testing.T) {
	cluster := clusterAt(commit1, "")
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
