//go:build integration

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/mainstay-cluster/mainstay/test/testport"
)

const (
	// flapsPerSecond is how many Pods per second become not Ready. Each is Ready again a second later.
	flapsPerSecond = 100
	// measureDuration is the duration of the measurement.
	measureDuration = 30 * time.Second
	// fleetTimeout bounds the waits for all agents to join and for all Pods to be Ready.
	fleetTimeout = 5 * time.Minute
)

// largeCIDRCluster configures a cluster with addresses for the Pods of 32 768 nodes.
const largeCIDRCluster = `apiVersion: mainstay.dev/v1alpha1
kind: Cluster
metadata: {name: scale}
spec: {podCIDR: 10.128.0.0/9}
`

// simulatedFleet is a server and many simulated agents without engines. Both run directly on this machine: the server
// is one process, and e2e/fleetload is another with all agents.
type simulatedFleet struct {
	*cluster // without a host
	address  string
	agents   *exec.Cmd
	api      *api
}

// newSimulatedFleet starts the server and the agents, and returns when all have joined. changes is how many Pods per
// second become not Ready.
func newSimulatedFleet(b *testing.B, nodes, changes int) *simulatedFleet {
	b.Helper()
	dir := b.TempDir()
	c := &simulatedFleet{cluster: &cluster{
		repo: filepath.Join(dir, "repo"),
		data: filepath.Join(dir, "data"),
		bin:  binary(b, "github.com/mainstay-cluster/mainstay/cmd/mainstay"),
	}}
	c.initRepository(b, map[string]string{"mainstay.yaml": largeCIDRCluster})
	c.address = testport.Reserve(b).String()
	c.serve(b, filepath.Join(dir, "server.log"))
	wait(b, "the server responds", func() bool {
		conn, err := net.Dial("tcp", c.address)
		if err != nil {
			return false
		}
		conn.Close()
		_, err = os.Stat(filepath.Join(c.data, "kubeconfig"))
		return err == nil
	})
	config, err := clientcmd.BuildConfigFromFlags("", filepath.Join(c.data, "kubeconfig"))
	check(b, err)
	client, err := rest.HTTPClientFor(config)
	check(b, err)
	b.Cleanup(client.CloseIdleConnections)
	c.api = &api{client, config.Host}
	load := binary(b, "github.com/mainstay-cluster/mainstay/test/e2e/fleetload")
	args := []string{c.address, c.data, "scale", strconv.Itoa(nodes), strconv.Itoa(changes)}
	c.agents = startBackground(b, filepath.Join(dir, "agents.log"), load, args...)
	wait(b, "all nodes have joined", func() bool { return len(list[struct{}](b, c.api, "/api/v1/nodes")) == nodes })
	return c
}

// serve starts the server.
func (c *simulatedFleet) serve(b *testing.B, log string) {
	b.Helper()
	args := []string{"server", "--repo", c.repo, "--data-dir", c.data, "--listen", c.address}
	c.proc = startBackground(b, log, c.bin, append(args, c.args...)...)
}

// startBackground starts a program. It is stopped when the benchmark ends, unless it has already exited.
func startBackground(b *testing.B, log, program string, args ...string) *exec.Cmd {
	b.Helper()
	out, err := os.Create(log)
	check(b, err)
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr = out, out
	check(b, cmd.Start())
	b.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // fails if it has exited
		_ = cmd.Wait()
		out.Close()
		if text, _ := os.ReadFile(log); b.Failed() {
			b.Logf("log of %s:\n%s", filepath.Base(program), tail(text, 4<<10))
		}
	})
	return cmd
}

func wait(b *testing.B, what string, done func() bool) {
	b.Helper()
	for deadline := time.Now().Add(fleetTimeout); !done(); time.Sleep(time.Second) {
		if time.Now().After(deadline) {
			b.Fatalf("timed out after %s waiting until %s", fleetTimeout, what)
		}
	}
}

// readyReplicas has the field of a Deployment that benchmarks look at.
type readyReplicas struct{ Status struct{ ReadyReplicas int } }

const deployments = "/apis/apps/v1/deployments"

// BenchmarkThousandAgents measures a server with 2 000 agents and 20 000 Pods of 200 Deployments. For half a minute, a
// hundred Pods per second become not Ready, and are Ready again a second later. %core and resident-MiB are the server's
// CPU time and memory in that time. seen-p99-ms is the time from a Pod's change on its agent until a watch of all Pods
// shows it.
func BenchmarkThousandAgents(b *testing.B) {
	const nodes, apps, podsPerApp = 2000, 200, 100
	var seen []time.Duration
	var used, elapsed time.Duration
	var resident float64
	for b.Loop() {
		c := newSimulatedFleet(b, nodes, flapsPerSecond)
		c.deployApps(b, apps, podsPerApp, 3*flapsPerSecond)
		took := c.watchLatencies(b)
		began := time.Now()
		before := c.cpuTime(b)
		time.Sleep(measureDuration)
		used += c.cpuTime(b) - before
		elapsed += time.Since(began)
		resident = max(resident, c.memory(b, "VmRSS"))
		seen = append(seen, took()...)
		c.shutDown(b)
	}
	slices.Sort(seen)
	b.ReportMetric(milliseconds(median(seen)), "seen-p50-ms")
	b.ReportMetric(milliseconds(seen[len(seen)*99/100]), "seen-p99-ms")
	b.ReportMetric(float64(len(seen))/(elapsed.Seconds()-float64(b.N)*settleTime.Seconds()), "changes/s")
	b.ReportMetric(100*float64(used)/float64(elapsed), "%core")
	b.ReportMetric(resident, "resident-MiB")
	b.ReportMetric(0, "ns/op")
}

// deployApps creates Deployments with podsPerApp Pods each. It waits until at most maxUnready Pods are not
// Ready, and then for settleTime.
func (c *simulatedFleet) deployApps(b *testing.B, apps, podsPerApp, maxUnready int) {
	b.Helper()
	files := map[string]string{}
	for i := range apps {
		files[fmt.Sprintf("app-%d.yaml", i)] = deployment(fmt.Sprintf("app-%d", i), "hello:1.0", podsPerApp)
	}
	c.commit(b, "apps", files)
	wait(b, "Pods are Ready", func() bool {
		ready := 0
		for _, d := range list[readyReplicas](b, c.api, deployments) {
			ready += d.Status.ReadyReplicas
		}
		return ready >= apps*podsPerApp-maxUnready
	})
	time.Sleep(settleTime)
}

// BenchmarkLargeCluster measures the memory of a server with 5 000 agents and 150 000 Pods of 1 500 Deployments: half a
// minute after all Pods are Ready, and at its peak before that. rest-cores is its load in the following half minute.
func BenchmarkLargeCluster(b *testing.B) {
	const nodes, apps, podsPerApp = 5000, 1500, 100
	var resident, peak, cores float64
	for b.Loop() {
		c := newSimulatedFleet(b, nodes, 0)
		c.deployApps(b, apps, podsPerApp, 0)
		time.Sleep(measureDuration)
		resident = max(resident, c.memory(b, "VmRSS"))
		peak = max(peak, c.memory(b, "VmHWM"))
		before := c.cpuTime(b)
		time.Sleep(measureDuration)
		cores = max(cores, (c.cpuTime(b)-before).Seconds()/measureDuration.Seconds())
		c.shutDown(b)
	}
	b.ReportMetric(cores, "rest-cores")
	b.ReportMetric(resident, "resident-MiB")
	b.ReportMetric(peak, "peak-MiB")
	b.ReportMetric(0, "ns/op")
}

// shutDown stops the agents and the server.
func (c *simulatedFleet) shutDown(b *testing.B) {
	b.Helper()
	for _, p := range []*exec.Cmd{c.agents, c.proc} {
		check(b, p.Process.Signal(syscall.SIGTERM))
		_ = p.Wait() // the exit status does not matter
	}
}

// watchLatencies watches all Pods. stop ends the watch and returns how long each change took until the watch showed it.
func (c *simulatedFleet) watchLatencies(b *testing.B) (stop func() []time.Duration) {
	b.Helper()
	ctx, cancel := context.WithCancel(noContext)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.api.base+"/api/v1/pods?watch=1", nil)
	check(b, err)
	response, err := c.api.client.Do(request)
	check(b, err)
	done := make(chan []time.Duration, 1)
	go func() {
		defer response.Body.Close()
		start := time.Now().Add(settleTime) // the watch first sends all existing Pods
		done <- readLatencies(json.NewDecoder(response.Body), start)
	}()
	return func() []time.Duration {
		b.Helper()
		cancel()
		seen := <-done
		flapped := int(measureDuration/time.Second) * flapsPerSecond // each flap is two changes
		if len(seen) < flapped {
			b.Fatalf("only %d of about %d changes were seen in %s", len(seen), 2*flapped, measureDuration)
		}
		return seen
	}
}

// readLatencies reads events until the watch ends. It ignores changes that were made before start.
func readLatencies(events *json.Decoder, start time.Time) (seen []time.Duration) {
	newest := map[string]string{} // message by uid, because a Pod also changes in other ways
	for {
		var event struct {
			Object struct {
				Metadata struct{ UID string }
				Status   struct {
					Conditions []struct{ Type, Message string }
				}
			}
		}
		if events.Decode(&event) != nil {
			return seen
		}
		now := time.Now()
		for _, condition := range event.Object.Status.Conditions {
			uid := event.Object.Metadata.UID
			changedAt, err := strconv.ParseInt(condition.Message, 10, 64)
			if condition.Type != "Ready" || err != nil || newest[uid] == condition.Message {
				continue
			}
			newest[uid] = condition.Message
			if at := time.Unix(0, changedAt); at.After(start) {
				seen = append(seen, now.Sub(at))
			}
		}
	}
}

// BenchmarkFiftyThousandPods creates a Deployment of 50 000 Pods on 5 000 simulated nodes. ready-s is the time from the
// move of the branch until a watch shows that all Pods are Ready. server-cpu-s is the CPU time of the server for that.
// peak-MiB includes the pages of the binary. joined-anon-MiB and peak-anon-MiB do not; the first is without any Pod.
func BenchmarkFiftyThousandPods(b *testing.B) { benchmarkRollout(b, 5000, 50_000) }

func BenchmarkTenThousandPods(b *testing.B) { benchmarkRollout(b, 1000, 10_000) }

func BenchmarkHundredThousandPods(b *testing.B) { benchmarkRollout(b, 5000, 100_000) }

func benchmarkRollout(b *testing.B, nodes, replicas int) {
	var ready, used []time.Duration
	var peak, joinedAnon, peakAnon float64
	for b.Loop() {
		c := newSimulatedFleet(b, nodes, 0)
		time.Sleep(settleTime)
		joinedAnon = max(joinedAnon, c.memory(b, "RssAnon"))
		commit := c.prepareCommit(b, "web", map[string]string{"web.yaml": deployment("web", "hello:1.0", replicas)})
		awaitReady := watch(b, c.api, deployments, func(d readyReplicas) bool {
			return d.Status.ReadyReplicas == replicas
		})
		before := c.cpuTime(b)
		began := c.moveBranch(b, commit)
		ready = append(ready, awaitReady().Sub(began))
		used = append(used, c.cpuTime(b)-before)
		peak = max(peak, c.memory(b, "VmHWM"))
		peakAnon = max(peakAnon, c.peakAnonymousMemory(b))
		c.shutDown(b)
	}
	b.ReportMetric(joinedAnon, "joined-anon-MiB")
	b.ReportMetric(peakAnon, "peak-anon-MiB")
	b.ReportMetric(median(ready).Seconds(), "ready-s")
	b.ReportMetric(median(used).Seconds(), "server-cpu-s")
	b.ReportMetric(peak, "peak-MiB")
	b.ReportMetric(0, "ns/op")
}
