//go:build integration

package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// The same projects run under docker-compose and under Mainstay, and their containers must see the same: at first,
// after a change that replaces some of them, and when they are removed.
func TestComposeProjectsBehaveAsUnderCompose(t *testing.T) {
	t.Parallel()
	w := newWitnesses(t)
	want := w.recordUnderCompose(t)
	for _, fact := range []string{ // so that the test cannot pass because nothing works
		"started: db migrate api web", "api: peer db:5432: db", "proxy: peer db:5432: unknown",
		"proxy: peer address of db: unreachable", "proxy: peer web:9000: helper", "db: file /cache/kept",
		"web: peer intranet.example:18100: resolver", "host: udp 18053: web", "made/by/docker/stopped: user defined",
	} {
		if !slices.ContainsFunc(slices.Concat(want...), func(f string) bool { return strings.HasPrefix(f, fact) }) {
			t.Errorf("docker-compose did not yield %q", fact)
		}
	}
	expect := func(when string, want []string, observe func() []string) {
		eventually(t, when, func() error {
			if diff := cmp.Diff(want, observe()); diff != "" {
				return errors.New("(-docker-compose +Mainstay):\n" + diff)
			}
			return nil
		})
	}
	observe := func() []string { return w.observe(t) }

	check(t, os.RemoveAll(w.hostDir))
	w.git(t, "reset", "--hard")
	w.git(t, "clean", "-dfq")
	w.commit(t, "variables", w.variables("first"))
	w.up(t)
	w.converge(t, w.head(t))
	expect("the order of start", want[0], func() []string { return w.startOrder(t) })
	expect("at first", want[1], observe)

	w.leaveFiles(t)
	before := w.find(t)
	w.converge(t, w.commit(t, "another password", w.variables("second")))
	expect("after the change", want[2], observe)
	for name, id := range w.find(t) {
		if usesPassword := name == "db" || name == "api"; usesPassword == (id == before[name]) {
			t.Errorf("P4: service %s: container %.12s before the change, %.12s after it", name, before[name], id)
		}
	}
	for _, command := range []string{"get pods,deployments,configmaps,secrets -A -o yaml", "get events -A", "status"} {
		if strings.Contains(w.mainstay(t, strings.Fields(command)...), "second-password") {
			t.Errorf("P11: `mainstay %s` shows a value of .env", command)
		}
	}

	w.git(t, "rm", "-rq", "shop", "edge")
	w.converge(t, w.commit(t, "remove", nil))
	expect("after the removal", want[3], func() []string { return w.hostFiles() })
}

// recordUnderCompose returns the facts of each stage of the test, and removes the projects.
func (w *witnesses) recordUnderCompose(t *testing.T) (stages [][]string) {
	observe := func() (facts []string) {
		eventually(t, "two observations agree", func() error { // on a busy machine, a peer may time out
			last := facts
			if facts = w.observe(t); !slices.Equal(facts, last) {
				return errors.New(cmp.Diff(last, facts))
			}
			return nil
		})
		return facts
	}
	w.write(t, w.variables("first"))
	w.compose(t, "shop", "up", "--detach")
	w.compose(t, "edge", "up", "--detach")
	stages = append(stages, w.startOrder(t), observe())
	w.leaveFiles(t)
	w.write(t, w.variables("second"))
	w.compose(t, "shop", "up", "--detach", "--no-deps", "db", "api")
	stages = append(stages, observe())
	w.compose(t, "edge", "down", "--volumes")
	w.compose(t, "shop", "down", "--volumes")
	return append(stages, w.hostFiles())
}

// compose runs docker-compose in a directory of the repository.
func (c *cluster) compose(t testing.TB, dir string, args ...string) {
	t.Helper()
	cmd := c.host.Command(t.Context(), "docker-compose", args...)
	cmd.Dir = filepath.Join(c.repo, dir)
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + c.host.Dir, "DOCKER_HOST=" + c.host.DockerHost(),
		"COMPOSE_HTTP_TIMEOUT=180",
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("docker-compose %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// buildImage builds an image from files, one of which is the Dockerfile.
func (c *cluster) buildImage(t testing.TB, name string, files map[string]string) {
	t.Helper()
	dir := t.TempDir()
	for name, content := range files {
		check(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		check(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o755))
	}
	_, err := c.docker(t, "build", "--quiet", "--tag", name, dir)
	check(t, err)
}
