//go:build integration

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

const postgresRelease = `apiVersion: source.toolkit.fluxcd.io/v1
kind: HelmRepository
metadata: {name: charts}
spec: {url: "%s"}
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: db}
spec:
  chart:
    spec: {chart: postgresql, version: %s, sourceRef: {kind: HelmRepository, name: charts}}
`

// servePostgresCharts is a Helm repository with two versions of a chart.
func servePostgresCharts(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/index.yaml" {
		fmt.Fprint(w, "apiVersion: v1\nentries:\n  postgresql:\n",
			"  - {name: postgresql, version: 15.0.0, urls: [15.0.0.tgz]}\n",
			"  - {name: postgresql, version: 15.1.0, urls: [15.1.0.tgz]}\n")
		return
	}
	files := map[string][]byte{}
	for name, text := range loadtest.PostgresChart(strings.TrimSuffix(r.URL.Path[1:], ".tgz")) {
		files[name] = []byte(text)
	}
	w.Write(remote.Pack(files))
}

// PostgreSQL checks the password of its first start. So each query proves that the generated one has not changed.
func TestChartKeepsPasswordAndDataThroughUpgradeAndRebuild(t *testing.T) {
	t.Parallel()
	c := newCluster(t, map[string]string{
		"pod.yaml":      barePod("lone", "hello:1.0"),
		"mainstay.yaml": "{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: shop}}",
	})
	c.host.PostgresImage(t, "postgres:15.0.0", "postgres:15.1.0", "database:15.1.0")
	charts := c.serveOnLoopback(t, servePostgresCharts)
	release := func(version string) map[string]string {
		return map[string]string{"db.yaml": fmt.Sprintf(postgresRelease, charts.URL, version)}
	}
	key := filepath.Join(c.host.Dir, "mainstay.key")
	c.inRepository(t, "", "key", "create", "--file", key)
	c.args = []string{"--key-file", key}
	c.commit(t, "add the key", nil)
	c.up(t)
	c.converge(t, c.commit(t, "add a database", release("15.0.0")))
	c.expectQuery(t, "CREATE TABLE IF NOT EXISTS orders AS SELECT 'paid' AS state; TABLE orders", "paid")

	c.write(t, release("15.1.0"))
	c.inRepository(t, "", "lock")
	charts.Close()
	plan, _ := c.try("plan", c.repo) // exits with 1, because something changes
	if !strings.Contains(plan, "postgres:15.1.0") || !strings.Contains(plan, "1 replaced") ||
		strings.Contains(plan, "data.password") {
		t.Errorf("the plan must replace the Pod, and keep the password:\n%s", plan)
	}
	upgrade := c.commit(t, "upgrade the database", nil)
	c.converge(t, upgrade)
	c.expectQuery(t, "TABLE orders", "paid")
	if table := c.kubectl(t, "get", "helmreleases"); !strings.Contains(table, "15.1.0") {
		t.Errorf("kubectl does not show the version:\n%s", table)
	}

	c.awaitReadyPods(t, 2)
	before := c.containers(t)
	c.kill(t)
	c.loseAllButVolumes(t)
	clone := c.repo + "-clone"
	c.git(t, "clone", "--quiet", ".", clone)
	c.repo = clone
	c.up(t)
	c.converge(t, upgrade)
	c.awaitReadyPods(t, 2)
	if diff := cmp.Diff(before, c.containers(t)); diff != "" {
		t.Errorf("the rebuild touched containers:\n%s", diff)
	}
	c.git(t, "config", "user.name", "Ada")
	c.git(t, "config", "user.email", "ada@example.com")
	c.commit(t, "use a version that is not locked", release("15.0.0"))
	eventually(t, "P3: the commit waits for the host", func() error {
		status, _ := c.try("status") // exits with 1 while the commit waits
		if !strings.Contains(status, "is waiting for "+charts.Listener.Addr().String()) {
			return fmt.Errorf("the status is:\n%s", status)
		}
		return nil
	})
	c.expectQuery(t, "TABLE orders", "paid")
	restarted := release("15.1.0") // only a new container reads the rebuilt cluster's Secret
	restarted["db.yaml"] += "  values: {image: {repository: database}}\n"
	c.converge(t, c.commit(t, "restart the database", restarted))
	c.expectQuery(t, "TABLE orders", "paid")
}

// loseAllButVolumes deletes everything else in the data directory.
func (c *cluster) loseAllButVolumes(t *testing.T) {
	t.Helper()
	node := filepath.Join(c.data, "node")
	ofServer, _ := filepath.Glob(filepath.Join(c.data, "*")) // fails only for a bad pattern
	ofNode, _ := filepath.Glob(filepath.Join(node, "*"))
	for _, name := range append(ofServer, ofNode...) {
		if name == node || name == filepath.Join(node, "volumes") || name == filepath.Join(node, "pods") {
			continue // running containers have these mounted
		}
		if err := os.RemoveAll(name); err != nil {
			t.Fatal(err)
		}
	}
}

// expectQuery waits until psql in the Pod db-0 prints a result.
func (c *cluster) expectQuery(t *testing.T, query, want string) {
	t.Helper()
	eventually(t, query, func() error {
		out, err := c.try("exec", "db-0", "--", "psql", "-XqAt", "-h", "127.0.0.1", "-U", "postgres", "-c", query)
		if err == nil && strings.TrimSpace(out) != want {
			return fmt.Errorf("the result is %q", out)
		}
		return err
	})
}
