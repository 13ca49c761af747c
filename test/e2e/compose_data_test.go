//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// projectKeeper is docker-compose or Mainstay. Each function returns when its work is done.
type projectKeeper struct {
	*cluster
	deploy func(t *testing.T, project string, files map[string]string)
	remove func(t *testing.T, project string)
	rename func(t *testing.T, from, to string)
}

// The same changes, renames and removals must leave the same data under docker-compose and under Mainstay.
func TestComposeProjectsKeepDataAsUnderCompose(t *testing.T) {
	t.Parallel()
	for name, newKeeper := range map[string]func(*testing.T, *cluster) projectKeeper{
		"docker-compose": keptByCompose,
		"mainstay":       keptByMainstay,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, map[string]string{"mainstay.yaml": aCluster + "spec: {holdDeletions: false}\n"})
			c.host.BusyboxImage(t, "busybox:1")
			k := newKeeper(t, c)
			t.Run("folders", k.testFolders)
			t.Run("stop order", k.testStopOrder)
			t.Run("back-off", k.testBackoff)
			t.Run("named volumes", k.testNamedVolumes)
		})
	}
}

func keptByCompose(_ *testing.T, c *cluster) projectKeeper {
	k := projectKeeper{cluster: c}
	k.deploy = func(t *testing.T, project string, files map[string]string) {
		c.write(t, files)
		// A checkout belongs to the user who has cloned it.
		check(t, exec.Command("chown", "-R", "1000:1000", filepath.Join(c.repo, project)).Run())
		c.compose(t, project, "up", "--detach", "--force-recreate")
	}
	k.remove = func(t *testing.T, project string) { c.compose(t, project, "down") }
	k.rename = func(t *testing.T, from, to string) {
		k.remove(t, from)
		c.git(t, "mv", from, to)
		k.deploy(t, to, nil)
	}
	return k
}

func keptByMainstay(t *testing.T, c *cluster) projectKeeper {
	c.up(t)
	k := projectKeeper{cluster: c}
	k.deploy = func(t *testing.T, _ string, files map[string]string) {
		c.converge(t, c.commit(t, "deploy", files))
		c.awaitOutput(t, []string{c.bin, "health"}, "Healthy")
	}
	k.remove = func(t *testing.T, project string) {
		c.git(t, "rm", "-rq", project)
		k.deploy(t, project, nil)
	}
	k.rename = func(t *testing.T, from, to string) {
		c.git(t, "mv", from, to)
		k.deploy(t, to, nil)
	}
	return k
}

// idleService returns a service that only waits. Its container has the label life=NAME.
func idleService(name, keys string) string {
	const text = "  %s: {image: 'busybox:1', init: true, command: sleep 1d, labels: {life: %[1]s}, %s}\n"
	return fmt.Sprintf(text, name, keys)
}

// tryInService runs a script in the container that has the label life=SERVICE.
func (c *cluster) tryInService(t *testing.T, service, script string) (string, error) {
	id, err := c.docker(t, "ps", "--quiet", "--filter", "label=life="+service)
	if err != nil {
		return "", err
	}
	return c.docker(t, "exec", id, "sh", "-ec", script)
}

func (c *cluster) inService(t *testing.T, service, script string) {
	t.Helper()
	if out, err := c.tryInService(t, service, script); err != nil {
		t.Fatalf("%s in service %s: %v\n%s", script, service, err, out)
	}
}

// expectFiles waits until a service sees exactly these lines of the form PATH:CONTENT in its folders.
func (c *cluster) expectFiles(t *testing.T, service, folders string, want ...string) {
	t.Helper()
	eventually(t, "the files of service "+service, func() error {
		out, err := c.tryInService(t, service, "cd /; grep -r . "+folders+` | grep -v '/\.' | sort`)
		if diff := cmp.Diff(want, strings.Fields(out)); diff != "" {
			return errors.Join(err, errors.New(diff))
		}
		return nil
	})
}

func (k projectKeeper) testFolders(t *testing.T) {
	k.buildImage(t, "named:1", map[string]string{
		"Dockerfile": "FROM busybox:1\nCOPY passwd /etc/\nUSER app\n",
		"passwd":     "app:x:1000:1000::/:/bin/sh\n",
	})
	k.deploy(t, "home", map[string]string{
		"home/compose.yaml": "services:\n" +
			idleService("home", "user: '1000:1000', volumes: ['./config:/config', './data:/data']") +
			idleService("viewer", "volumes: ['./config:/config:ro']") +
			strings.Replace(idleService("named", "volumes: ['./logs:/logs']"), "busybox", "named", 1),
		"home/config/settings": "metric",
		"home/config/old":      "old",
		"home/config/ui":       "plain",
		"home/data/.gitkeep":   "\n",
		"home/logs/.gitkeep":   "\n",
	})
	k.inService(t, "named", "touch /logs/a")
	k.inService(t, "home", "echo 1 >/data/rows; cd /config; echo 2 >db; echo dark >ui.new; mv ui.new ui")
	first := []string{"config/db:2", "config/old:old", "config/settings:metric", "config/ui:dark", "data/rows:1"}
	k.expectFiles(t, "home", "config data", first...)
	k.expectFiles(t, "viewer", "config", first[:4]...)
	if _, err := k.tryInService(t, "viewer", "touch /config/x"); err == nil {
		t.Error("a service can write to a folder that it mounts with :ro")
	}

	k.deploy(t, "home", map[string]string{
		"home/config/settings":    "imperial",
		"home/config/old":         "",
		"home/config/scenes/away": "new",
		"home/data/README":        "hello",
	})
	k.expectFiles(t, "home", "config data", "config/db:2", "config/scenes/away:new", "config/settings:imperial",
		"config/ui:dark", "data/README:hello", "data/rows:1")
	k.inService(t, "home", "touch /config/scenes/own; rm /config/scenes/own")

	k.deploy(t, "home", map[string]string{ // a revert
		"home/config/settings":    "metric",
		"home/config/old":         "old",
		"home/config/scenes/away": "",
		"home/data/README":        "",
	})
	k.expectFiles(t, "home", "config data", first...)
	k.expectFiles(t, "viewer", "config", first[:4]...)
	k.remove(t, "home")
}

// flushingProject has a chain of three services. When they stop, the outer two still need the next one, by its name.
const flushingProject = `x-service: &service
  image: busybox:1
  labels: {life: chain}
  volumes: ["%s:/out"]
  command:
  - sh
  - -c
  - |
    flush() { sleep 2; [ -z "$$NEXT" ] || timeout 5 wget -qO- http://$$NEXT/hostname >/dev/null; }
    trap 'flush && echo $$NAME >>/out/stopped || echo LOST >>/out/stopped; exit' TERM
    httpd -h /etc
    while :; do sleep 1 & wait $$!; done
services:
  store: {<<: *service, environment: {NAME: store}}
  api: {<<: *service, environment: {NAME: api, NEXT: store}, depends_on: [store]}
  web: {<<: *service, environment: {NAME: web, NEXT: api}, depends_on: [api]}
`

func (k projectKeeper) testStopOrder(t *testing.T) {
	out := filepath.Join(k.host.Dir, "out")
	k.deploy(t, "chain", map[string]string{"chain/compose.yaml": fmt.Sprintf(flushingProject, out)})
	k.remove(t, "chain")
	if left, err := k.docker(t, "ps", "--quiet", "--filter", "label=life=chain"); err != nil || left != "" {
		t.Errorf("these containers run after the removal: %q, %v", left, err)
	}
	if stopped, err := os.ReadFile(filepath.Join(out, "stopped")); string(stopped) != "web\napi\nstore\n" {
		t.Errorf("the services have stopped as %q, %v", stopped, err)
	}
}

// crashingProject exits until it has started eight times. With Kubernetes' back-off, that takes ten minutes.
const crashingProject = `services:
  flaky:
    image: busybox:1
    init: true
    restart: always
    labels: {life: flaky}
    command: >
      sh -c 'echo >>/starts; until [ -e /crash ]; do sleep 0.2; done;
      [ $$(wc -l </starts) = 8 ] && exec sleep 1d'
`

func (k projectKeeper) testBackoff(t *testing.T) {
	k.deploy(t, "flaky", map[string]string{"flaky/compose.yaml": crashingProject})
	_, _ = k.tryInService(t, "flaky", "touch /crash") // the exit may kill the command
	eventually(t, "the eighth start", func() error {
		_, err := k.tryInService(t, "flaky", "[ $(wc -l </starts) = 8 ]")
		return err
	})
	k.remove(t, "flaky")
}

func (k projectKeeper) testNamedVolumes(t *testing.T) {
	project := func(service, volume string) string {
		return "services:\n" + idleService(service, "volumes: ['db:/db']") + "volumes: {db: {" + volume + "}}\n"
	}
	k.deploy(t, "shop", map[string]string{"shop/compose.yaml": project("db", "name: shopdb")})
	k.inService(t, "db", "echo 1 >/db/shop")
	k.rename(t, "shop", "store")
	k.expectFiles(t, "db", "db", "db/shop:1")

	k.remove(t, "store")
	k.deploy(t, "market", map[string]string{"market/compose.yaml": project("db", "name: shopdb")})
	k.expectFiles(t, "db", "db", "db/shop:1")

	k.deploy(t, "report", map[string]string{"report/compose.yaml": project("report", "name: shopdb, external: true")})
	k.inService(t, "report", "echo 2 >/db/report")
	k.expectFiles(t, "report", "db", "db/report:2", "db/shop:1")

	k.remove(t, "market")
	k.inService(t, "report", "echo 3 >/db/alone")
	k.deploy(t, "shop", map[string]string{"shop/compose.yaml": project("db", "name: shopdb")})
	k.remove(t, "report")
	k.expectFiles(t, "db", "db", "db/alone:3", "db/report:2", "db/shop:1")
}

// P13: what a service has written beside Git's files under docker-compose is not hidden by a takeover.
func TestP13ComposeFolderIsTakenOverWithItsData(t *testing.T) {
	t.Parallel()
	c := newCluster(t, defaultSettings())
	c.host.BusyboxImage(t, "busybox:1")
	project := "services:\n" + idleService("home", "volumes: ['./config:/config']") +
		idleService("plain", "volumes: ['./plain:/plain']")
	files := map[string]string{"home/compose.yaml": project, "home/config/settings": "metric", "home/plain/a": "1"}
	c.write(t, files)
	const old = "../old/home"
	check(t, os.CopyFS(filepath.Join(c.repo, old), os.DirFS(filepath.Join(c.repo, "home"))))
	c.compose(t, old, "up", "--detach")
	c.inService(t, "home", "echo 1 >/config/home.db")
	c.compose(t, old, "stop")

	files["home/compose.yaml"], files["home/config/settings"] = "x-mainstay: {adopt: true}\n"+project, "imperial"
	c.commit(t, "adopt", files)
	c.up(t)
	c.awaitStatus(t, "home.db")
	c.expectFiles(t, "plain", "plain", "plain/a:1") // It has no data, so it does not wait.

	settings := fmt.Sprintf("x-mainstay: {adopt: true, directory: %s}\n", filepath.Join(c.repo, old))
	const message = "name the directory\n\nReplace-Mounts: home/plain" // It has started on a volume.
	c.converge(t, c.commit(t, message, map[string]string{"home/compose.yaml": settings + project}))
	c.inService(t, "home", "echo 2 >/config/log")
	c.expectFiles(t, "home", "config", "config/home.db:1", "config/log:2", "config/settings:imperial")
	c.awaitOutput(t, []string{c.bin, "describe", "home/home"}, "FilesReplaced", ".mainstay-saved/")
}

// P13: a database file that Git does not have starts empty, but not in place of one that docker-compose has left.
func TestP13ComposeKeepsAMountedDatabaseFile(t *testing.T) {
	t.Parallel()
	c := newCluster(t, defaultSettings())
	c.host.BusyboxImage(t, "busybox:1")
	project := "services:\n" + idleService("app", "user: '1000', volumes: ['./app.db:/app.db']")
	const old = "../old/files"
	c.write(t, map[string]string{old + "/compose.yaml": project, old + "/app.db": "old"})
	c.compose(t, old, "up", "--no-start")

	commit := c.commit(t, "deploy", map[string]string{"files/compose.yaml": project})
	c.up(t)
	c.awaitStatus(t, "has the data of /app.db")
	c.compose(t, old, "down")
	c.converge(t, commit)
	c.inService(t, "app", "echo 1 >>/app.db")
	changed := strings.Replace(project, "sleep 1d", "sleep 2d", 1)
	c.converge(t, c.commit(t, "replace the container", map[string]string{"files/compose.yaml": changed}))
	c.inService(t, "app", `[ "$(cat /app.db)" = 1 ]`)
}

// P13: a folder keeps what the service has written, and knows which files are Git's, after a move and after a restore.
func TestP13ComposeFolderMovesAndOutlivesAllHosts(t *testing.T) {
	t.Parallel()
	f := newBackupFleet(t, directoryTarget(t))
	from := f.addNode(t)
	from.host.BusyboxImage(t, "busybox:1")
	f.deploy(t, map[string]string{
		"home/compose.yaml":    "services:\n" + idleService("home", "user: '1000', volumes: ['./config:/config']"),
		"home/config/settings": "metric",
		"home/config/old":      "old",
		"home/config/ui":       "plain",
	})
	from.inService(t, "home", "cd /config; echo 1 >db; echo dark >ui")

	to := f.addNode(t)
	to.host.BusyboxImage(t, "busybox:1")
	f.deploy(t, drained(from))
	to.expectFiles(t, "home", "config", "config/db:1", "config/old:old", "config/settings:metric", "config/ui:dark")
	to.inService(t, "home", "echo 2 >/config/db")

	f.mainstay(t, "backup", "now", "home/dir.config", "--data-dir", f.data)
	f.destroyAllHosts(t)
	changes := withTaint(from, "node.kubernetes.io/out-of-service")
	changes["home/config/settings"], changes["home/config/old"] = "imperial", ""
	f.commit(t, "change the files", changes)
	host := f.network.Host(t)
	host.BusyboxImage(t, "busybox:1")
	recovered := f.recoverOn(t, host)
	recovered.expectFiles(t, "home", "config", "config/db:2", "config/settings:imperial", "config/ui:dark")
	recovered.inService(t, "home", "echo 3 >/config/db; touch /config/new; [ ! -e /config/.mainstay-saved ]")
}
