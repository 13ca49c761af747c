//go:build integration

package e2e

import (
	"slices"
	"testing"
	"time"
)

// BenchmarkLoadBalancerFailover unplugs the node that announces a LoadBalancer's address. ms-p50 and ms-max are the
// time until another node responds.
func BenchmarkLoadBalancerFailover(b *testing.B) {
	f := newWeb(b, 3)
	address := f.deployLoadBalancer(b)
	var took []time.Duration
	for b.Loop() {
		owner := f.ownerOf(b, address)
		plugIn := f.unplug(b, owner)
		start := time.Now()
		for getOutside(address) != nil { // not eventually, whose interval would be measured too
			if time.Since(start) > patience {
				b.Fatal("no other node responds")
			}
			time.Sleep(10 * time.Millisecond)
		}
		took = append(took, time.Since(start))
		plugIn()
		f.awaitHeartbeats(b, owner)
	}
	b.ReportMetric(milliseconds(median(took)), "ms-p50")
	b.ReportMetric(milliseconds(slices.Max(took)), "ms-max")
	b.ReportMetric(0, "ns/op")
}

// BenchmarkEngineRestart kills an engine without live-restore. It measures the time from the engine's restart until the
// Pods are Ready again. Each round has a new fleet, because a second restart would wait for the back-off.
func BenchmarkEngineRestart(b *testing.B) {
	for b.Loop() {
		b.StopTimer()
		f := newShop(b, 1, defaultSettings(), "--live-restore=false")
		m := f.nodes[0]
		before := m.containers(b)
		m.host.KillEngine(b)
		m.host.StartEngine(b, m.engine...)
		b.StartTimer()
		eventually(b, "all containers were restarted", func() error { return m.restarted(b, before) })
		f.awaitReadyPods(b, f.shopPods())
	}
}
