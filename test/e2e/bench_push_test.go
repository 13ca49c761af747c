//go:build integration

package e2e

import (
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
)

// BenchmarkPushAndWait measures the time from the end of a push, at which `mainstay wait` starts, until a changed line
// responds. Two clusters take turns: one follows a local repository, and one a Git host by HTTP, without a webhook.
func BenchmarkPushAndWait(b *testing.B) {
	start := func(isRemote bool) *cluster {
		c := newCluster(b, map[string]string{"mainstay.yaml": aCluster})
		c.buildOrdersImage(b)
		c.buildImage(b, "base:1", map[string]string{
			"Dockerfile": "FROM orders:1\nRUN dd if=/dev/zero of=/libraries bs=1M count=700\n",
		})
		if isRemote {
			c.args = []string{"--repo", c.serveRepository(b)}
		}
		c.up(b)
		return c
	}
	local, remote, release := start(false), start(true), 0
	deploy := func(c *cluster) time.Duration {
		commit := c.prepareCommit(b, "a line", quickBlog("blog", release, "", true))
		time.Sleep(quietTime)
		pushed := c.moveBranch(b, commit)
		var wait errgroup.Group
		wait.Go(func() error {
			_, err := c.try("wait", "--commit", commit, "--timeout", patience.String())
			return err
		})
		took := awaitReleaseAt(b, c.host.IP.String()+":80", blogURL, release).Sub(pushed)
		check(b, wait.Wait())
		return took
	}
	deploy(local)
	deploy(remote)
	var fromLocal, fromRemote []time.Duration
	for b.Loop() {
		release++
		fromLocal, fromRemote = append(fromLocal, deploy(local)), append(fromRemote, deploy(remote))
	}
	b.Logf("local: %v; Git host: %v", fromLocal, fromRemote)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(fromLocal).Seconds(), "local-s")
	b.ReportMetric(median(fromRemote).Seconds(), "git-host-s")
	b.ReportMetric(float64(median(fromRemote))/float64(median(fromLocal)), "of-local")
}
