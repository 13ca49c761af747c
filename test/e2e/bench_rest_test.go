//go:build integration

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
)

const (
	settleTime   = 10 * time.Second // pause between startup and the measurement
	idleDuration = 20 * time.Second // the length of the measurement
	restTime     = time.Minute      // pause between the last request and the measurement
	idleVisits   = 200              // enough requests to fill the router's heap with garbage
)

// BenchmarkIdle measures `mainstay up`, its router and any other process of the binary together, for 20 s per round.
// "site" is one application behind an Ingress. "demo" adds the demo's six Pods, which get three probes a second.
func BenchmarkIdle(b *testing.B) {
	b.Run("site", func(b *testing.B) { benchmarkIdle(b, map[string]string{"mainstay.yaml": aCluster}) })
	b.Run("demo", func(b *testing.B) { benchmarkIdle(b, exampleRepository(b)) })
}

func benchmarkIdle(b *testing.B, files map[string]string) {
	const ports = `, ports: [{name: http, containerPort: 8080}]}`
	site := strings.TrimSuffix(deploymentWithoutProbes("site", "hello:1.0", 1), "}\n") + ports + "\n"
	files["site.yaml"] = site + ingressFor("site", "site.example.com")
	c := newCluster(b, files)
	c.host.BusyboxImage(b, "busybox:1.37")
	c.dropPageCache(b)
	c.up(b)
	c.converge(b, c.head(b))
	v := &visitors{client: clientOf(c.host.IP.String()+":443", false)}
	for range idleVisits {
		wait(b, "the site responds", func() bool {
			_, err := v.send(http.MethodGet, "https://site.example.com/", "")
			return err == nil
		})
	}
	time.Sleep(restTime)
	all := c.ownProcesses(b)
	var used, elapsed time.Duration
	var anonymous float64 // without the pages of the binary
	for b.Loop() {
		began := time.Now()
		before := all.cpuTime(b) + c.childrenCPUTime(b)
		time.Sleep(idleDuration)
		used += all.cpuTime(b) + c.childrenCPUTime(b) - before
		elapsed += time.Since(began)
		anonymous = max(anonymous, all.memory(b, "RssAnon"))
	}
	b.ReportMetric(float64(len(all)), "processes")
	b.ReportMetric(all.memory(b, "VmRSS"), "resident-MiB")
	b.ReportMetric(anonymous, "anonymous-MiB")
	b.ReportMetric(c.memory(b, "RssAnon"), "up-anonymous-MiB")
	b.ReportMetric(100*float64(used)/float64(elapsed), "%core")
	b.ReportMetric(0, "ns/op")
}

// processIDs are processes that are measured together.
type processIDs []int

// ownProcesses returns the processes on the cluster's host that run the binary or a copy of it.
func (c *cluster) ownProcesses(b *testing.B) (own processIDs) {
	b.Helper()
	identify := func(pid int) string {
		network, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", pid))
		program, err := os.Stat(fmt.Sprintf("/proc/%d/exe", pid))
		if err != nil {
			return "" // a kernel thread, or it has exited
		}
		return fmt.Sprint(network, program.Size())
	}
	entries, err := os.ReadDir("/proc")
	check(b, err)
	server := identify(c.proc.Process.Pid)
	for _, entry := range entries {
		if pid, err := strconv.Atoi(entry.Name()); err == nil && identify(pid) == server {
			own = append(own, pid)
		}
	}
	if len(own) < 2 {
		b.Fatalf("found the processes %v, want at least the server and the router", own)
	}
	return own
}

// memory returns the sum of a line of /proc/PID/status, in MiB.
func (ids processIDs) memory(b *testing.B, line string) (sum float64) {
	b.Helper()
	for _, pid := range ids {
		sum += memoryOf(b, pid, line)
	}
	return sum
}

// cpuTime reads the processes' CPU clocks. The ticks in /proc are too coarse for an idle process.
func (ids processIDs) cpuTime(b *testing.B) (sum time.Duration) {
	b.Helper()
	for _, pid := range ids {
		clock := int32(^pid<<3 | 2) // as clock_getcpuclockid(3) computes it
		var used unix.Timespec
		check(b, unix.ClockGettime(clock, &used))
		sum += time.Duration(used.Nano())
	}
	return sum
}

// BenchmarkKilled kills `mainstay up` with 50 Pods and starts it again. s/restart is the time from the start of the new
// process until its agent has registered and the API shows all Pods Ready. It fails if a container was touched.
func BenchmarkKilled(b *testing.B) {
	c := newCluster(b, map[string]string{"web.yaml": deploymentWithoutProbes("web", "hello:1.0", replicas)})
	c.args = listenOnAllInterfaces
	c.up(b)
	c.converge(b, c.head(b))
	before := c.containers(b)
	var took []time.Duration
	for b.Loop() {
		c.kill(b)
		known := c.registrations(b)
		began := time.Now()
		c.start(b)
		c.awaitRegistration(b, known)
		c.awaitReady(b, replicas)
		took = append(took, time.Since(began))
		time.Sleep(2 * time.Second) // gives Mainstay time to touch containers by mistake
		if diff := cmp.Diff(before, c.containers(b)); diff != "" || len(before) != 2*replicas {
			b.Errorf("P5: of %d containers, some were touched:\n%s", len(before), diff)
		}
	}
	b.ReportMetric(mean(took).Seconds(), "s/restart")
	b.ReportMetric(0, "ns/op")
}

// awaitReady waits until there are exactly n Pods, and all are Ready. The server must already be responding.
func (c *cluster) awaitReady(b *testing.B, n int) {
	b.Helper()
	type pod struct {
		Status struct {
			Conditions []struct{ Type, Status string }
		}
	}
	a := c.api(b)
	for deadline := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
		ready := 0
		all := list[pod](b, a, "/api/v1/pods")
		for _, p := range all {
			if strings.Contains(fmt.Sprint(p.Status.Conditions), "{Ready True}") {
				ready++
			}
		}
		if ready == n && len(all) == n {
			return
		}
		if time.Now().After(deadline) {
			b.Fatalf("%d of %d Pods are Ready", ready, len(all))
		}
	}
}
