//go:build integration

package e2e

import (
	"os"
	"path/filepath"
	"testing"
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

	for _, upgrade := range []func(*testing.T){f.upgradeServer, f.upgradeAgents} {
		upgrade(t)
		f.converge(t, f.commit(t, "nothing", nil))
		checkUntouched(t, before, f.containersOn(t, m))
	}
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
