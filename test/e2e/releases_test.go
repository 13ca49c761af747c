//go:build integration

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// shopRelease returns a project whose migration runs until the file "go" exists in a directory of the host.
func shopRelease(dir string, release int) map[string]string {
	return map[string]string{"shop/compose.yaml": fmt.Sprintf(`services:
  migrate:
    image: busybox:1
    volumes: ["%[1]s:/log"]
    command: sh -c "echo begin %[2]d >>/log/runs; until [ -e /log/go ]; do sleep 0.2; done; echo end %[2]d >>/log/runs"
  web:
    image: shop:%[2]d
    restart: unless-stopped
    init: true
    volumes: [data:/data]
    depends_on: {migrate: {condition: service_completed_successfully}}
volumes: {data: {}}
`, dir, release)}
}

// A team's releases neither cut off a migration, nor bring an old image back onto a newer schema.
func TestP18ReleasesDoNoHarm(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	files := shopRelease(dir, 1)
	files["mainstay.yaml"] = aCluster + "spec: {rollbackOnFailure: true}\n"
	c := newCluster(t, files)
	c.host.BusyboxImage(t, "busybox:1")
	for release, script := range map[int]string{
		1: "exec sleep 1d",
		2: "echo 2 >/data/schema; exec sleep 1d",
		3: "chmod 755 /data; cat /data/schema; exit 1",
		4: "echo 4 >/data/schema; exit 1",
		5: "exec sleep 1d",
	} {
		c.host.ScriptImage(t, script, fmt.Sprint("shop:", release))
	}
	wantRuns := func(want string) error {
		if got, err := os.ReadFile(filepath.Join(dir, "runs")); strings.ReplaceAll(string(got), "\n", ";") != want {
			return fmt.Errorf("the migrations have logged %q, %v; want %q", got, err, want)
		}
		return nil
	}
	wantFailure := func(release int, text string) {
		commit := c.commit(t, fmt.Sprint("release ", release), shopRelease(dir, release))
		if _, err := c.try("wait", "--commit", commit, "--timeout", patience.String()); err == nil {
			t.Fatalf("release %d has converged", release)
		}
		c.awaitOutput(t, []string{c.bin, "get", "revision", commit[:12], "-o", "json"}, text)
	}

	c.up(t)
	eventually(t, "the first migration begins", func() error { return wantRuns("begin 1;") })
	second := c.commit(t, "release 2", shopRelease(dir, 2))
	c.awaitOutput(t, []string{c.bin, "get", "revision", second[:12], "-o", "json"}, "Stop-Job: shop/migrate")
	check(t, os.WriteFile(filepath.Join(dir, "go"), nil, 0o644))
	c.converge(t, second)
	check(t, wantRuns("begin 1;end 1;begin 2;end 2;"))

	wantFailure(3, `"takenBack": true`)
	c.converge(t, second)
	wantFailure(4, "not rolled back: the old image of service shop/web would start on volume data")
	c.converge(t, c.commit(t, "release 5", shopRelease(dir, 5)))
	c.mainstay(t, "exec", "web", "--", "grep", "-x", "4", "/data/schema")
	check(t, wantRuns("begin 1;end 1;begin 2;end 2;begin 3;end 3;begin 4;end 4;begin 5;end 5;"))
}
