//go:build integration

package e2e

import (
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

const chartReleases = 50

// BenchmarkFiftyReleases commits 50 releases of a large chart with generated passwords to a new server. cold is that
// commit. one is a commit that changes one release's values, and none one that changes only a plain manifest. Each has
// the median time until it is active, and the CPU time of the server with its renderers. rest-MiB is the server's
// anonymous memory at rest, and plain-MiB that of a server that gets the same objects as plain manifests.
func BenchmarkFiftyReleases(b *testing.B) {
	var cold, one, none commitCosts
	var rest, plain float64
	for b.Loop() {
		c := newServerWithKey(b)
		files := loadtest.LargeChart()
		for i := range chartReleases {
			maps.Copy(files, largeRelease(i, "1"))
		}
		cold.measure(b, c, files)
		rest = max(rest, c.memoryAtRest(b))
		rendered := c.renderedReleases(b)
		for i := range nextCommits {
			one.measure(b, c, largeRelease(i, "2"))
			none.measure(b, c, oneApplication(0, fmt.Sprint(i)))
		}
		c.shutDown(b)

		c = newServerWithKey(b)
		c.activate(b, "plain manifests", rendered)
		plain = max(plain, c.memoryAtRest(b))
		c.shutDown(b)
	}
	cold.report(b, "cold")
	one.report(b, "one")
	none.report(b, "none")
	b.ReportMetric(rest, "rest-MiB")
	b.ReportMetric(plain, "plain-MiB")
	b.ReportMetric(0, "ns/op")
}

// commitCosts holds the times of several commits.
type commitCosts struct{ active, cpu []time.Duration }

func (costs *commitCosts) measure(b *testing.B, c *simulatedFleet, files map[string]string) {
	b.Helper()
	c.awaitIdle(b)
	before := c.cpuTime(b) + c.childrenCPUTime(b)
	costs.active = append(costs.active, c.activate(b, "change", files))
	c.awaitIdle(b)
	costs.cpu = append(costs.cpu, c.cpuTime(b)+c.childrenCPUTime(b)-before)
}

func (costs *commitCosts) report(b *testing.B, name string) {
	b.ReportMetric(median(costs.active).Seconds(), name+"-s")
	b.ReportMetric(median(costs.cpu).Seconds(), name+"-cpu-s")
}

// largeRelease returns the file of the i-th release.
func largeRelease(i int, tag string) map[string]string {
	const text = `apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: db-%d}
spec:
  chart: {spec: {chart: app}}
  values: {image: {tag: %q}}
`
	return map[string]string{fmt.Sprintf("releases/db-%d.yaml", i): fmt.Sprintf(text, i, tag)}
}

// newServerWithKey starts a server with a cluster key, and one simulated node.
func newServerWithKey(b *testing.B) *simulatedFleet {
	b.Helper()
	c := newSimulatedFleet(b, 1, 0)
	key := filepath.Join(b.TempDir(), "mainstay.key")
	c.runClient(b, "key", "create", "--file", key)
	c.git(b, "add", "--all")
	c.args = []string{"--key-file", key}
	c.restart(b) // commits the key, too
	return c
}

// renderedReleases returns the objects of the releases as a plain manifest.
func (c *simulatedFleet) renderedReleases(b *testing.B) map[string]string {
	b.Helper()
	args := []string{"render"}
	for i := range chartReleases {
		args = append(args, "--application", fmt.Sprint("db-", i))
	}
	text := c.runClient(b, args...)
	if n := strings.Count(text, "kind: StatefulSet"); n != chartReleases {
		b.Fatalf("%d StatefulSets are rendered", n)
	}
	return map[string]string{"plain.yaml": strings.ReplaceAll(text, "(hidden)", "c2VjcmV0")}
}

// runClient runs a command in the repository, and returns its output.
func (c *simulatedFleet) runClient(b *testing.B, args ...string) string {
	b.Helper()
	var stderr strings.Builder
	cmd := exec.Command(c.bin, args...)
	cmd.Dir, cmd.Stderr = c.repo, &stderr
	out, err := cmd.Output()
	if err != nil {
		b.Fatalf("mainstay %s: %v\n%s", args[0], err, &stderr)
	}
	return string(out)
}

// memoryAtRest returns the server's anonymous memory in MiB, once it has settled.
func (c *simulatedFleet) memoryAtRest(b *testing.B) float64 {
	b.Helper()
	c.awaitIdle(b)
	time.Sleep(settleTime)
	return c.memory(b, "RssAnon")
}
