//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// projectLife takes the project in testdata/life through the events of its second day.
type projectLife struct {
	*cluster
	hostDir string
	want    map[string]string // what each service has written

	deploy func(variables map[string]string, services ...string)
	boot   func() // starts what manages the project, after the engine
}

// The same steps must have the same results under docker-compose and under Mainstay.
func TestComposeProjectsLiveAsUnderCompose(t *testing.T) {
	t.Parallel()
	t.Run("docker-compose", func(t *testing.T) {
		t.Parallel()
		l := newProjectLife(t)
		l.deploy = func(variables map[string]string, services ...string) {
			l.write(t, variables)
			l.compose(t, "life", append([]string{"up", "--detach", "--no-deps"}, services...)...)
		}
		l.boot = func() {}
		l.run(t)
	})
	t.Run("mainstay", func(t *testing.T) {
		t.Parallel()
		l := newProjectLife(t)
		l.deploy = func(variables map[string]string, _ ...string) { l.converge(t, l.commit(t, "deploy", variables)) }
		l.boot = func() { l.up(t) }
		l.run(t)
		l.awaitOutput(t, []string{l.bin, "health"}, "Healthy")
	})
}

func newProjectLife(t *testing.T) *projectLife {
	c := newCluster(t, map[string]string{"mainstay.yaml": aCluster})
	c.host.StopEngine(t)
	c.host.StartEngine(t, "--live-restore=false")
	c.host.BusyboxImage(t, "busybox:1")
	return &projectLife{cluster: c, hostDir: filepath.Join(c.host.Dir, "out"), want: map[string]string{}}
}

func (l *projectLife) run(t *testing.T) {
	l.boot()
	l.tagImage(t, "1")
	check(t, os.CopyFS(l.repo, os.DirFS("testdata/life")))
	l.deploy(l.variables("hello"))
	l.expect(t, "the first start", map[string]string{
		"setup":  "start 1 of version 1",
		"tunnel": "start 1",
		"seed":   "ran",
		"proxy":  "hello",
	})

	l.deploy(l.variables("goodbye"), "app")
	l.expect(t, "a replaced service keeps its address", map[string]string{"proxy": "goodbye"})

	const nameLabel = `{{.Label "homepage.name"}}`
	labeled, err := l.docker(t, "ps", "--filter", "label=homepage.key=goodbye", "--format", nameLabel)
	if err != nil || labeled != "The $(first) app" {
		t.Errorf("the containers with the label: %q, %v", labeled, err)
	}

	l.tagImage(t, "2")
	for _, service := range []string{"setup", "tunnel"} {
		check(t, os.WriteFile(filepath.Join(l.hostDir, "crash-"+service), nil, 0o644))
	}
	l.expect(t, "a crash keeps files and image, but not routes", map[string]string{
		"setup":  "start 2 of version 1",
		"tunnel": "start 2",
	})

	l.stop(t)
	check(t, os.WriteFile(filepath.Join(l.hostDir, "crash-setup"), nil, 0o644))
	l.expect(t, "P5: a restart needs nothing that manages the project", map[string]string{
		"setup": "start 3 of version 1",
	})

	l.host.StopEngine(t)
	check(t, os.Remove(filepath.Join(l.hostDir, "proxy")))
	l.host.StartEngine(t, "--live-restore=false")
	l.boot()
	l.expect(t, "so does a reboot", map[string]string{
		"setup":  "start 4 of version 1",
		"tunnel": "start 3",
	})
}

func (l *projectLife) variables(greeting string) map[string]string {
	return map[string]string{"life/.env": fmt.Sprintf("HOST_DIR=%s\nGREETING=%s\n", l.hostDir, greeting)}
}

// tagImage moves the tag life:latest.
func (l *projectLife) tagImage(t *testing.T, version string) {
	l.buildImage(t, "life:latest", map[string]string{
		"Dockerfile": "FROM busybox:1\nCOPY version run-as /\n",
		"version":    version,
		"run-as":     "trap 'exit 0' TERM; until rm /out/crash-$1 2>/dev/null; do sleep 0.2; done; exit 1",
	})
}

// expect waits until the given files have changed, and no others have.
func (l *projectLife) expect(t *testing.T, what string, changes map[string]string) {
	t.Helper()
	maps.Copy(l.want, changes)
	eventually(t, what, func() error {
		got := map[string]string{}
		for service := range l.want {
			content, _ := os.ReadFile(filepath.Join(l.hostDir, service))
			got[service] = strings.TrimSpace(string(content))
		}
		if diff := cmp.Diff(l.want, got); diff != "" {
			return errors.New(diff)
		}
		return nil
	})
}
