package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// bundled is the number of applications in one large file, which then has 500 objects.
const bundled = 125

// growth is what a number of objects costs a server.
type growth struct {
	active  time.Duration // from the move of the branch until the commit is active
	cpu     time.Duration // CPU time for that and for what controllers do afterwards
	next    time.Duration // until a commit that changes one small file is active; a median
	bundle  time.Duration // until a commit that changes one object in a file of 500 is active
	restart time.Duration // from the server's start until a commit made while it was down is active
	peak    float64       // memory in MiB
}

// BenchmarkManyObjects commits 1 000, 10 000 and 40 000 objects, each number to a new server with one simulated node.
// Half of the objects are in files of four, half in files of 500. per-10k is the CPU time for 40 000 objects divided by
// that for 10 000. All other results are for 40 000 objects. Of several rounds it reports the median, and the highest
// peak.
func BenchmarkManyObjects(b *testing.B) {
	var many, most []growth
	for b.Loop() {
		few := grow(b, 1000)
		many = append(many, grow(b, 10_000))
		most = append(most, grow(b, 40_000))
		b.Logf("1 000: %+v\n10 000: %+v\n40 000: %+v", few, many[len(many)-1], most[len(most)-1])
	}
	middle := func(rounds []growth, of func(growth) time.Duration) time.Duration {
		var all []time.Duration
		for _, g := range rounds {
			all = append(all, of(g))
		}
		return median(all)
	}
	cpu := func(g growth) time.Duration { return g.cpu }
	b.ReportMetric(float64(middle(most, cpu))/float64(middle(many, cpu)), "per-10k")
	b.ReportMetric(middle(most, cpu).Seconds(), "cpu-s")
	b.ReportMetric(middle(most, func(g growth) time.Duration { return g.active }).Seconds(), "active-s")
	b.ReportMetric(milliseconds(middle(most, func(g growth) time.Duration { return g.next })), "next-ms")
	b.ReportMetric(milliseconds(middle(most, func(g growth) time.Duration { return g.bundle })), "bundle-ms")
	b.ReportMetric(middle(most, func(g growth) time.Duration { return g.restart }).Seconds(), "restart-s")
	b.ReportMetric(slices.MaxFunc(most, func(a, b growth) int { return cmp.Compare(a.peak, b.peak) }).peak, "peak-MiB")
	b.ReportMetric(0, "ns/op")
}

// grow measures a new server with the given number of objects.
func grow(b *testing.B, objects int) (g growth) {
	b.Helper()
	c := newCrowd(b, 1, 0)
	c.awaitIdle(b)
	before := c.cpuTime(b)
	g.active = c.activate(b, "all of it", manyApplications(objects/4))
	c.awaitIdle(b)
	g.cpu = c.cpuTime(b) - before
	g.peak = c.memory(b, "VmHWM")
	var next []time.Duration
	for i := range nextCommits {
		next = append(next, c.activate(b, "one", oneApplication(i, fmt.Sprint("1.", i))))
		c.awaitIdle(b)
	}
	g.next = median(next)
	name, text := bundle(0, "2")
	g.bundle = c.activate(b, "one of a bundle", map[string]string{name: text})
	c.awaitIdle(b)
	g.restart = c.restart(b)
	c.end(b)
	return g
}

// manyApplications returns files with n applications of four objects. The first half has a file for each application,
// the other half is bundled.
func manyApplications(n int) map[string]string {
	files := map[string]string{}
	for i := range n / 2 {
		maps.Copy(files, oneApplication(i, "1"))
	}
	for i := range (n - n/2) / bundled {
		name, text := bundle(i, "1")
		files[name] = text
	}
	return files
}

// bundle returns the i-th large file. version is that of its first application; all others have version 1.
func bundle(i int, version string) (name, text string) {
	var all strings.Builder
	for n := range bundled {
		fmt.Fprintf(&all, application+"---\n", 1_000_000+i*bundled+n, version)
		version = "1"
	}
	return fmt.Sprintf("bundles/%d.yaml", i), all.String()
}

// activate commits files and returns the time from the move of the branch until the commit is active.
func (c *crowd) activate(b *testing.B, message string, files map[string]string) time.Duration {
	b.Helper()
	return c.activateSeenBy(b, c.api, message, files)
}

// restart stops the server, makes a commit and starts the server again. It returns the time from the start until the
// commit is active.
func (c *crowd) restart(b *testing.B) time.Duration {
	b.Helper()
	check(b, c.proc.Process.Signal(syscall.SIGTERM))
	_ = c.proc.Wait() // the exit status does not matter
	commit := c.prepare(b, "while the server was down", oneApplication(0, "3"))
	c.land(b, commit)
	syncDisks()
	began := time.Now()
	c.serve(b, filepath.Join(filepath.Dir(c.data), "restarted.log"))
	for !c.inForce(commit) {
		if time.Since(began) > fleetPatience {
			b.Fatalf("the commit is not in force %s after the restart", fleetPatience)
		}
		time.Sleep(10 * time.Millisecond)
	}
	return time.Since(began)
}

// inForce reports whether the server answers and the commit is active.
func (c *crowd) inForce(commit string) bool {
	response, err := c.api.client.Get(c.api.base + revisions + "/" + commit[:12])
	if err != nil {
		return false
	}
	defer response.Body.Close()
	var r revision
	err = json.NewDecoder(response.Body).Decode(&r)
	if err != nil || response.StatusCode != http.StatusOK {
		return false
	}
	return r.Status.Phase == "Active" || r.Status.Phase == "Converged"
}

// awaitIdle waits until the server has used less than a twentieth of a core for a second.
func (c *crowd) awaitIdle(b *testing.B) {
	b.Helper()
	for before := time.Duration(-time.Hour); ; {
		now := c.cpuTime(b)
		if now-before < time.Second/20 {
			return
		}
		before = now
		time.Sleep(time.Second)
	}
}
