//go:build integration && upgrade

package e2e

import (
	"path/filepath"
	"testing"
)

// The server replays its log after the upgrade, and the log begins with a revision that has no Ingress.
func TestP17RouterOfReleaseHandsOverUnderLoad(t *testing.T) {
	for _, release := range []string{"05c2283", "f03c61f7"} {
		t.Run(release, func(t *testing.T) {
			const host = "web.example.com"
			c := newCluster(t, map[string]string{"web.yaml": deployment("web", "hello:1.0", 1)})
			current := c.bin
			c.bin = filepath.Join(*releasesDir, release)
			c.up(t)
			c.converge(t, c.head(t))
			c.converge(t, c.commit(t, "publish", map[string]string{"outside.yaml": ingressFor("web", host)}))
			client := c.startLoad(t, host)
			c.stop(t)
			c.bin = current
			c.up(t)
			c.awaitSecondRouter(t)
			c.awaitResponses(t, client)
			client.check(t)
		})
	}
}
