//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// lastRelease is the commit of the newest release.
const lastRelease = "efcc1cb1"

// releaseBinary returns the path of an earlier release's binary.
func releaseBinary(t *testing.T, commit string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	check(t, err)
	path := filepath.Join(cache, "mainstay", "releases", commit)
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("%v: run `hack/build-releases.sh %s`", err, commit)
	}
	return path
}

// prepareRelease is like prepareServer, for the binary of a release.
func prepareRelease(t *testing.T, release string) *fleet {
	f := prepareServer(t, defaultSettings())
	f.bin = releaseBinary(t, release)
	return f
}

func (c *cluster) planWithNotes() []string {
	return []string{"sh", "-c", `"$0" plan "$1" 2>&1`, c.bin, c.repo}
}

func (f *fleet) upgradeServer(t *testing.T) {
	f.stop(t)
	f.bin = binary(t, "github.com/mainstay-cluster/mainstay/cmd/mainstay")
	f.startServer(t)
	report, _ := f.try("health", "-o", "json") // it exits with 1 if there is any finding
	if !strings.Contains(report, `"findings"`) || strings.Contains(report, "UnreadableRecord") {
		t.Errorf("the new server must read all that the release has recorded, but its health is:\n%s", report)
	}
}

func (f *fleet) upgradeAgents(t *testing.T) {
	for _, m := range f.nodes {
		m.stop(t)
		m.bin = f.bin
		f.startAgent(t, m)
	}
	f.awaitHeartbeats(t, f.nodes...)
}

// P13, P17: a database runs through the upgrade, and the release's backup can be restored by old and new agents.
func TestP17DatabaseOfLevel6IsUntouchedAndRestorable(t *testing.T) {
	t.Parallel()
	target := directoryTarget(t)
	old := prepareRelease(t, "f03c61f7")
	old.startServer(t)
	f := withBackups(t, old, target)
	_, other := f.startDatabaseOnFirstOfTwo(t, backedUpDatabase)
	l := openLedger(t, f.fleet, other)
	l.checkComplete(t)
	backedUp, since := l.acknowledged(), time.Now()
	f.setSchedule(t, rarely, "@every 20s")
	backup := f.awaitBackupAfter(t, since)
	f.setSchedule(t, "@every 20s", rarely)
	l.checkComplete(t)
	l.close()

	for _, upgrade := range []func(*testing.T){f.upgradeServer, f.upgradeAgents} {
		before := f.containersOn(t, f.nodes...)
		upgrade(t)
		f.converge(t, f.commit(t, "nothing", nil))
		checkUntouched(t, before, f.containersOn(t, f.nodes...))
		if out := f.mainstay(t, "status", "-o", "json"); strings.Contains(out, "DataLost") {
			t.Errorf("the upgrade reports a loss:\n%s", out)
		}
		f.converge(t, f.commit(t, "restore\n\nRestore-Volume: default/"+databaseClaim+"@"+backup.ID, nil))
		l = newLedger(t, f.fleet, other, backedUp)
		l.checkComplete(t)
		l.close()
	}
}

const level5Deployment = `---
apiVersion: apps/v1
kind: Deployment
metadata: {name: %[1]s, namespace: shop, annotations: {%[2]s}}
spec:
  selector: {matchLabels: {app: %[1]s}}
  template:
    metadata: {labels: {app: %[1]s}}
    spec: {containers: [{name: app, image: "hello:1.0", envFrom: [{configMapRef: {name: config}}]}]}
`

// level5Files has a label and annotations that level 5 ignores.
func level5Files(podSecurity, config string) map[string]string {
	const others = `apiVersion: v1
kind: Namespace
metadata: {name: shop, labels: {pod-security.kubernetes.io/enforce: %s}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: config, namespace: shop}, data: {A: %s}}
`
	return map[string]string{"shop.yaml": fmt.Sprintf(others, podSecurity, config) +
		fmt.Sprintf(level5Deployment, "web", `reloader.stakater.com/auto: "true"`) +
		fmt.Sprintf(level5Deployment, "db", "argocd.argoproj.io/hook: Skip")}
}

func TestP17ClusterOfLevel5ChangesOnlyWhenAccepted(t *testing.T) {
	t.Parallel()
	f := prepareRelease(t, "05c2283")
	f.startServer(t)
	f.addNode(t)
	f.converge(t, f.commit(t, "shop", level5Files("restricted", "a")))
	deployed, before := f.head(t), f.containersOn(t, f.nodes...)

	f.upgradeServer(t)
	f.upgradeAgents(t)
	for _, command := range [][]string{{f.bin, "status"}, f.planWithNotes()} {
		f.awaitOutput(t, command, "Accept-Upgrade: all")
		f.awaitOutput(t, command, "Deployment shop/db", "delete it")
		f.awaitOutput(t, command, "Deployment shop/web", "reject", "replace its Pods")
	}
	t.Log(f.mainstay(t, "status"))
	f.converge(t, f.commit(t, "change the configuration", level5Files("restricted", "b")))
	checkUntouched(t, before, f.containersOn(t, f.nodes...))
	kubeconfig := "--kubeconfig=" + filepath.Join(f.data, "kubeconfig")
	f.inRepository(t, "", "get", "deployments", "-n", "shop", "--at", deployed, kubeconfig)
	f.inRepository(t, "", "blame", "deployment/web", "-n", "shop", kubeconfig)
	f.inRepository(t, "", "diff", deployed, deployed, kubeconfig)

	checkEarlierClientSavesSnapshot(t, f, releaseBinary(t, "05c2283"))
	checkEarlierClientSavesSnapshot(t, f, releaseBinary(t, "f03c61f7"))

	f.converge(t, f.commit(t, "accept\n\nAccept-Upgrade: all", level5Files("baseline", "b")))
	if out := f.mainstay(t, "get", "deployments", "-n", "shop", "-o", "name"); strings.Contains(out, "db") {
		t.Errorf("the skipped hook still exists:\n%s", out)
	}
}

func TestP17StoredObjectsOfLevel5ActOnlyWhenAccepted(t *testing.T) {
	t.Parallel()
	c := newCluster(t, map[string]string{"README": "shop"})
	current := c.bin
	c.bin = releaseBinary(t, "05c2283")
	if err := os.CopyFS(c.repo, os.DirFS("../../server/testdata/level5/repo")); err != nil {
		t.Fatal(err)
	}
	activate := func(message string) {
		head := c.commit(t, message, nil)
		c.awaitOutput(t, []string{c.bin, "get", "clusters", "-o", "yaml"}, "revision:", head[:12])
	}
	objects := func() string { return c.mainstay(t, "get", "deployments,secrets", "-A", "-o", "name") }
	c.commit(t, "shop", nil)
	c.up(t)
	activate("before the upgrade")
	before := objects()
	c.stop(t)
	c.bin = current
	c.up(t)
	activate("after the upgrade")
	command := c.planWithNotes()
	plan, err := c.run(command[0], command[1:]...)
	if err != nil {
		t.Fatal(err)
	}
	t.Log(plan)
	for _, kind := range []string{"HelmRelease", "Kustomization", "Certificate", "IngressRoute"} {
		if findLine(plan, "this version would", kind) != nil {
			t.Errorf("no %s is deferred", kind)
		}
	}
	if after := objects(); after != before {
		t.Errorf("the upgrade has changed\n%sto\n%s", before, after)
	}
	activate("accept\n\nAccept-Upgrade: all")
	c.awaitOutput(t, []string{c.bin, "get", "secrets", "-n", "shop"}, "wiki-tls")
}

const internalGateway = `apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: internal}
spec: {gatewayClassName: mainstay, listeners: [{name: http, protocol: HTTP, port: 80}]}
`

func TestP17InternalGatewayOfLevel6IsServedUntilAccepted(t *testing.T) {
	t.Parallel()
	f := prepareRelease(t, "f03c61f7")
	f.startServer(t)
	m := f.addNode(t)
	f.deploy(t, map[string]string{"gateway.yaml": internalGateway})
	f.upgradeServer(t)
	f.converge(t, f.commit(t, "nothing", nil))
	f.awaitOutput(t, []string{f.bin, "status"}, "Gateway default/internal", "stop serving")
	f.awaitOutput(t, []string{f.bin, "get", "gateways"}, "internal", "True")
	connect := func() error {
		conn, err := net.DialTimeout("tcp", net.JoinHostPort(m.host.IP.String(), "80"), time.Second)
		if err != nil {
			return err
		}
		return conn.Close()
	}
	eventually(t, "the router listens", connect)
	f.converge(t, f.commit(t, "accept\n\nAccept-Upgrade: all", nil))
	f.awaitOutput(t, []string{f.bin, "get", "gateways"}, "internal", "False")
	eventually(t, "the port is closed", func() error {
		if connect() == nil {
			return errors.New("the router still listens")
		}
		return nil
	})
}
