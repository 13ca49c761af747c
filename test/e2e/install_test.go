//go:build integration

package e2e

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const modulePath = "github.com/mainstay-cluster/mainstay"

// runIn runs a program with additional environment variables, and returns its output.
func runIn(t *testing.T, dir string, env []string, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", program, strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out))
}

// goInstall commits this source tree to a new repository, and installs the binary from there as a user would. All other
// modules come from this machine's module cache.
func goInstall(t *testing.T) (program, commit string) {
	t.Helper()
	dir := t.TempDir()
	origin := filepath.Join(dir, "origin.git")
	runIn(t, dir, nil, "git", "init", "-q", "--bare", origin)
	git := []string{"GIT_DIR=" + origin, "GIT_WORK_TREE=."}
	runIn(t, "../..", git, "git", "add", "-A")
	runIn(t, "../..", git, "git", "-c", "user.name=Ada", "-c", "user.email=ada@example.com", "commit", "-qm", "all")
	commit = runIn(t, origin, nil, "git", "rev-parse", "HEAD")
	runIn(t, dir, []string{
		"GIT_CONFIG_COUNT=1",
		"GIT_CONFIG_KEY_0=url.file://" + origin + ".insteadOf",
		"GIT_CONFIG_VALUE_0=https://" + modulePath,
		"GIT_ALLOW_PROTOCOL=file",
		"GOPRIVATE=" + modulePath,
		"GOPROXY=file://" + runIn(t, dir, nil, "go", "env", "GOMODCACHE") + "/cache/download",
		"GOSUMDB=off",
		"GOMODCACHE=" + filepath.Join(dir, "modules"),
		"GOBIN=" + dir,
		"GOFLAGS=-trimpath -modcacherw", // so that the build cache serves the next run
		"CGO_ENABLED=1",                 // the default on a machine with a C compiler, which links dynamically
	}, "go", "install", modulePath+"/cmd/mainstay@"+commit)
	return filepath.Join(dir, "mainstay"), commit
}

func exampleRepository(t testing.TB) map[string]string {
	t.Helper()
	files, example := map[string]string{}, os.DirFS("../../examples/repo")
	err := fs.WalkDir(example, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(example, path)
		files[path] = string(content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestBinaryFromGoInstallRunsTheExample(t *testing.T) {
	program, commit := goInstall(t) // before the parallel tests, whose timeouts the compiler would use up
	t.Parallel()
	files := exampleRepository(t)
	c := newCluster(t, files)
	c.bin = program
	c.host.BusyboxImage(t, "busybox:1.37", "busybox:1.38")
	c.up(t)
	c.converge(t, c.head(t))
	if version := c.mainstay(t, "version"); strings.Count(version, commit[:7]) < 2 {
		t.Errorf("client and server must have the version %s:\n%s", commit[:7], version)
	}
	const host = "hello.example.com"
	c.converge(t, c.commit(t, "a new image, and a site", map[string]string{
		"apps/web.yaml":     strings.ReplaceAll(files["apps/web.yaml"], "busybox:1.37", "busybox:1.38"),
		"apps/hello.yaml":   deployment("hello", "hello:1.0", 1),
		"apps/outside.yaml": ingressFor("hello", host),
	}))
	c.awaitOutput(t, []string{c.bin, "get", "deployments", "-n", "shop", "-o", "wide"}, "web", "3/3", "busybox:1.38")
	client := clientOf(c.host.IP.String()+":443", false)
	eventually(t, "the router serves", func() error { return requestOnce(client, "GET", "https://"+host+"/") })
}
