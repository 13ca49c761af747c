//go:build integration

package e2e

import (
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	busyCommits  = 240
	pushInterval = 500 * time.Millisecond // shorter than a build and its rollout
	rushClients  = 64
	rushDuration = 20 * time.Second
	recoveryTime = 5 * time.Minute
)

// BenchmarkBusyDay pushes a changed line faster than it is rolled out, and then sends heavy traffic. It reports the
// most containers that the one service has had, and the memory of all processes, also five minutes later. Each round
// has a new cluster, and the worst round counts.
func BenchmarkBusyDay(b *testing.B) {
	worst := map[string]float64{"ns/op": 0}
	for b.Loop() {
		round := measureBusyDay(b)
		b.Log(round)
		for unit, value := range round {
			worst[unit] = max(worst[unit], value)
		}
	}
	for unit, value := range worst {
		b.ReportMetric(value, unit)
	}
}

// measureBusyDay returns the results of one round, by their units.
func measureBusyDay(b *testing.B) map[string]float64 {
	c := newCluster(b, map[string]string{"mainstay.yaml": aCluster})
	c.buildOrdersImage(b)
	c.mustDocker(b, "tag", "orders:1", "base:1")
	c.git(b, "config", "gc.auto", "0")
	c.up(b)
	defer c.stop(b)
	containers := 0
	for release := 1; release <= busyCommits; release++ {
		c.commit(b, "a line", quickBlog("blog", release, "", true))
		time.Sleep(pushInterval)
		if release%10 == 0 {
			containers = max(containers, len(strings.Fields(c.mustDocker(b, "ps", "--all", "--quiet"))))
		}
	}
	c.converge(b, c.head(b))
	rush(c.host.IP.String() + ":80")
	all := c.ownProcesses(b)
	busy := all.memory(b, "RssAnon")
	time.Sleep(recoveryTime)
	return map[string]float64{
		"containers":   float64(containers),
		"busy-MiB":     busy,
		"later-MiB":    all.memory(b, "RssAnon"),
		"up-later-MiB": c.memory(b, "RssAnon"),
	}
}

// rush requests the blog as fast as it responds.
func rush(address string) {
	var clients sync.WaitGroup
	end := time.Now().Add(rushDuration)
	for range rushClients {
		clients.Go(func() {
			v := &visitors{client: clientOf(address, true)}
			defer v.client.CloseIdleConnections()
			for time.Now().Before(end) {
				_, _ = v.send(http.MethodGet, blogURL, "") // a failure is load too
			}
		})
	}
	clients.Wait()
}
