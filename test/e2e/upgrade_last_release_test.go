//go:build integration

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

const upgradedProject = `services:
  db:
    image: busybox:1
    init: true
    command: sleep 1d
    environment: {RELEASE: "${RELEASE}"}
    volumes: ["db:/db"]
  app:
    build: .
    init: true
    restart: always
    command: httpd -f -h /site
    x-mainstay: {host: blog.test, port: 80}
volumes:
  db:
`

func TestP17LastReleaseIsUpgradedWithoutARestart(t *testing.T) {
	t.Parallel()
	checkEarlierClientSavesSnapshot(t, upgradeWithoutARestart(t, lastRelease), releaseBinary(t, lastRelease))
}

func TestP17ServiceOfLevel8OverlapsOnceChanged(t *testing.T) {
	t.Parallel()
	const level8 = "40beb5b7"
	f := upgradeWithoutARestart(t, level8)
	checkOverlapsOnceChanged(t, f)
	checkEarlierClientSavesSnapshot(t, f, releaseBinary(t, level8))
}

// upgradeWithoutARestart runs a Compose project and a Deployment on a release. It upgrades the server, then the agent.
func upgradeWithoutARestart(t *testing.T, release string) *fleet {
	f := prepareRelease(t, release)
	f.startServer(t)
	m := f.addNode(t)
	m.host.BusyboxImage(t, "busybox:1")
	f.converge(t, f.commit(t, "shop", map[string]string{
		"shop/compose.yaml": upgradedProject,
		"shop/.env":         "RELEASE=1",
		"shop/Dockerfile":   "FROM busybox:1\nCOPY version /site/index.html\n",
		"shop/version":      "1",
		"web.yaml":          deployment("web", "hello:1.0", 1),
	}))
	f.mainstay(t, "exec", "db", "--", "sh", "-c", "echo 1 >/db/rows")
	before := f.containersOn(t, m)

	f.upgradeServer(t)
	f.converge(t, f.commit(t, "nothing", nil))
	checkUntouched(t, before, f.containersOn(t, m))

	before = m.containersWithoutRouter(t)
	f.upgradeAgents(t)
	f.converge(t, f.commit(t, "nothing", nil))
	checkUntouched(t, before, m.containers(t))

	f.converge(t, f.commit(t, "update", map[string]string{"shop/.env": "RELEASE=2"}))
	if got := f.mainstay(t, "exec", "db", "--", "sh", "-c", "echo $RELEASE; cat /db/rows"); got != "2\n1\n" {
		t.Errorf("after the update, the release and the data are %q", got)
	}
	return f
}

// checkOverlapsOnceChanged checks the service app, which the release has updated by stopping it first.
func checkOverlapsOnceChanged(t *testing.T, f *fleet) {
	t.Helper()
	deployment := func() string { return f.mainstay(t, "get", "deployment", "app", "-n", "shop", "-o", "yaml") }
	check(t, findLine(deployment(), "type: Recreate"))
	f.awaitOutput(t, f.planWithNotes(), "this version would keep its old container")

	f.converge(t, f.commit(t, "change the source", map[string]string{"shop/version": "2"}))
	check(t, findLine(deployment(), "type: RollingUpdate"))
	if got := f.mainstay(t, "exec", "app", "--", "cat", "/site/index.html"); got != "2" {
		t.Errorf("the built image has the version %q", got)
	}
}

// P17: level 7 has ignored build if a service had an image too.
func TestP17ServiceOfLevel7IsPulledUntilTheUpgradeIsAccepted(t *testing.T) {
	t.Parallel()
	f := prepareRelease(t, "ce728bd3")
	f.startServer(t)
	m := f.addNode(t)
	m.host.BusyboxImage(t, "busybox:1", "published:1")
	f.converge(t, f.commit(t, "shop", map[string]string{
		"shop/compose.yaml": `services: {app: {image: "published:1", build: ., init: true, command: sleep 1d}}`,
		"shop/Dockerfile":   "FROM busybox:1\nCOPY version /\n",
		"shop/version":      "1",
	}))
	before := f.containersOn(t, m)
	f.upgradeServer(t)
	f.upgradeAgents(t)
	f.converge(t, f.commit(t, "change the source", map[string]string{"shop/version": "2"}))
	checkUntouched(t, before, f.containersOn(t, m))
	f.converge(t, f.commit(t, "accept\n\nAccept-Upgrade: all", nil))
	if got := f.mainstay(t, "exec", "app", "--", "cat", "/version"); got != "2" {
		t.Errorf("the built image has the version %q", got)
	}
}

// checkEarlierClientSavesSnapshot checks that a backup script can keep its binary, and that only a version that
// understands the file restores it.
func checkEarlierClientSavesSnapshot(t *testing.T, f *fleet, client string) {
	t.Helper()
	file, restored := filepath.Join(t.TempDir(), "snapshot"), filepath.Join(t.TempDir(), "restored")
	_, err := f.run(client, "snapshot", "save", file, "--data-dir", f.data)
	check(t, err)
	if _, err := f.run(client, "snapshot", "restore", file, "--data-dir", restored); err == nil {
		t.Error("an earlier release has restored a snapshot of a higher level")
	}
	check(t, os.RemoveAll(restored))
	check(t, findLine(f.mainstay(t, "snapshot", "inspect", file), "Deployment"))
	f.mainstay(t, "snapshot", "restore", file, "--data-dir", restored)
}

// P11: 0.6.0 served previews with copied data to everyone.
func TestP17PublicPreviewWithDataLosesOnlyItsAddress(t *testing.T) {
	t.Parallel()
	target, key := t.TempDir(), filepath.Join(t.TempDir(), "mainstay.key")
	old := newCluster(t, map[string]string{"preview.env": "A=b\n", "mainstay.yaml": aCluster})
	current := old.bin
	old.bin, old.env = releaseBinary(t, lastRelease), []string{"MAINSTAY_KEY_FILE=" + key}
	old.inRepository(t, "", "key", "create", "--file", key)
	c := startPreviews(t, old)
	settings := c.git(t, "show", "HEAD:mainstay.yaml")
	settings = strings.Replace(settings, "max: 20", "dataFrom: blog", 1) + "\n  backups: {repository: " + target + "}\n"
	c.converge(t, c.commit(t, "previews with data", map[string]string{"mainstay.yaml": settings}))
	c.mainstay(t, "backup", "now", "blog/data", "--data-dir", c.data)
	c.open(t, 7, 1)
	awaitReleaseAt(t, c.router, previewURL("", 7), 1)
	c.mainstay(t, "exec", "blog-pr-7/app", "--", "sh", "-c", "echo 1 >/tmp/rows")
	awaitStatus := func(want int) {
		t.Helper()
		eventually(t, fmt.Sprint("a visitor without a password gets ", want), func() error {
			response, err := clientOf(c.router, false).Get(previewURL("", 7))
			if err != nil {
				return err
			}
			response.Body.Close()
			if response.StatusCode != want {
				return errors.New(response.Status)
			}
			return nil
		})
	}

	c.stop(t)
	c.bin = current
	c.up(t)
	awaitStatus(http.StatusNotFound)
	eventually(t, "the comment has the remedy", func() error {
		return findLine(fmt.Sprint(c.gitea.Comments(7)), "set PREVIEW_PASSWORD")
	})

	c.converge(t, c.commit(t, "a password", map[string]string{"preview.env": "A=b\nPREVIEW_PASSWORD=sesame\n"}))
	awaitReleaseAt(t, c.router, previewURL("preview:sesame@", 7), 1)
	awaitStatus(http.StatusUnauthorized)
	if got := c.mainstay(t, "exec", "blog-pr-7/app", "--", "cat", "/tmp/rows"); got != "1\n" {
		t.Errorf("the preview's volume has %q", got)
	}
}

func TestP17FollowedRepositoryPreviewAndDatabaseAreUpgradedWithoutARestart(t *testing.T) {
	t.Parallel()
	old := newCluster(t, map[string]string{"preview.env": "PREVIEW_PASSWORD=\n"})
	current := old.bin
	old.bin = releaseBinary(t, lastRelease)
	c := startPreviews(t, old)
	l := c.startBackedUpDatabase(t)
	app := &cluster{repo: filepath.Join(c.host.Dir, "app")}
	app.initRepository(t, map[string]string{
		"compose.yaml": "services: {web: {build: ., command: [orders], restart: always}}",
		"Dockerfile":   "FROM orders:1\nCOPY release /\n",
		"release":      "1",
	})
	c.git(t, "clone", "-q", app.repo)
	c.converge(t, c.commit(t, "follow the application", map[string]string{
		"mainstay.yaml": c.git(t, "show", "HEAD:mainstay.yaml") + "\n  follow: [app]\n",
		".gitmodules":   "[submodule \"app\"]\npath = app\nurl = ../app\n",
	}))
	deploy := func(release string) {
		t.Helper()
		commit := app.commit(t, "release "+release, map[string]string{"release": release})
		c.callWebhook(t)
		c.mainstay(t, "wait", "--commit", commit, "--timeout", "3m")
		if got := c.mainstay(t, "exec", "app/web", "--", "cat", "/release"); got != release {
			t.Errorf("the followed repository runs the release %q, want %s", got, release)
		}
	}
	deploy("2")
	c.open(t, 7, 1)
	awaitReleaseAt(t, c.router, previewURL("", 7), 1)
	eventually(t, "the replaced Pod is gone", func() error {
		if pods := c.pods(t, "-n", "app"); len(pods) != 1 {
			return fmt.Errorf("the Pods are %v", pods)
		}
		return nil
	})
	before := c.containersWithoutRouter(t)

	oldCopies := c.awaitWALCopy(t, time.Time{})
	c.stop(t)
	c.bin = current
	c.up(t)
	upgraded := time.Now()
	c.converge(t, c.commit(t, "nothing", nil))
	// The server has handled the first preview by the time that it reports a second one.
	c.open(t, 8, 1)
	checkUntouched(t, before, c.containers(t))

	deploy("3")
	c.propose(t, 7, 2)
	awaitReleaseAt(t, c.router, previewURL("", 7), 2)
	l.checkComplete(t)
	if got := c.awaitWALCopy(t, upgraded); len(got.Spans) != 1 || !got.Spans[0].From.Equal(&oldCopies.Spans[0].From) {
		t.Errorf("the log has a gap: the copies were %+v, and are %+v", oldCopies, got)
	}
}

// startBackedUpDatabase turns backups on, and starts PostgreSQL with a writer.
func (c *cluster) startBackedUpDatabase(t *testing.T) *ledger {
	key, target := filepath.Join(c.host.Dir, "mainstay.key"), filepath.Join(c.host.Dir, "backups")
	check(t, os.Mkdir(target, 0o700))
	c.host.PostgresImage(t, "postgres:15")
	c.inRepository(t, "", "key", "create", "--file", key)
	c.stop(t)
	c.args = append(c.args, "--key-file", key)
	c.up(t)
	c.converge(t, c.commit(t, "a database", map[string]string{
		"mainstay.yaml": c.git(t, "show", "HEAD:mainstay.yaml") + "\n  backups: {repository: " + target + "}\n",
		"db.yaml":       database,
	}))
	return openLedger(t, &fleet{cluster: c}, &fleetNode{cluster: c})
}

// awaitWALCopy waits until the database can be restored to after a time.
func (c *cluster) awaitWALCopy(t *testing.T, since time.Time) object.WALStatus {
	var b object.Backup
	eventually(t, "the WAL is copied", func() error {
		check(t, json.Unmarshal([]byte(c.mainstay(t, "get", "backup", databaseClaim, "-o", "json")), &b))
		if !b.CopiedUntil().After(since) {
			return fmt.Errorf("the copies are %+v", b.Status.WAL)
		}
		return nil
	})
	return b.Status.WAL
}
