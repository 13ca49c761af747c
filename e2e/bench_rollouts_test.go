package e2e

import (
	"fmt"
	"testing"
)

// BenchmarkRollouts rolls a Deployment out on two nodes, again and again, while clients outside of the cluster never
// stop asking. No request may fail. For 1 000 rollouts: -benchtime 1000x.
func BenchmarkRollouts(b *testing.B) {
	const host = "web.example.com"
	f := newFleet(b, 2, map[string]string{
		"mainstay.yaml": aCluster,
		"web.yaml":      deployment("web", "hello:1.0", 2),
		"outside.yaml":  published("web", host),
	})
	client := f.nodes[0].ask(b, host)
	rollouts := 0
	for b.Loop() {
		rollouts++
		image := fmt.Sprintf("hello:%d.0", 1+rollouts%2)
		f.converge(b, f.commit(b, image, map[string]string{"web.yaml": deployment("web", image, 2)}))
	}
	client.check(b)
	b.ReportMetric(float64(client.answered.Load()), "requests")
	b.ReportMetric(float64(len(client.failed)), "failed")
}
