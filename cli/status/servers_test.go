package status

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/health/quorum"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestStatusOfServers(t *testing.T) {
	const diskFull = "the disk of /d/raft is full: free at least 8 MiB"
	lagging := clitest.ServersReached(true, true, true)
	lagging[2].Lag = 12
	electing := clitest.ServersReached(true, true, false)
	electing[0].Leader = false
	oneFull := clitest.ServersReached(true, true, true)
	oneFull[1].Problem = diskFull
	allFull := clitest.ServersReached(true)
	allFull[0].Problem = diskFull
	allFull[0].Leader = false
	for name, servers := range map[string][]quorum.Member{
		"status-calm":           clitest.ServersReached(true),
		"status-servers":        lagging,
		"status-server-down":    clitest.ServersReached(true, false, true),
		"status-electing":       electing,
		"status-no-quorum":      clitest.ServersReached(false, true, false),
		"status-disk-full":      oneFull,
		"status-all-disks-full": allFull,
	} {
		t.Run(name, func(t *testing.T) {
			f := &statusInput{
				cluster:   *clitest.ClusterAt(commit1, commit1[:12]),
				revisions: []*object.Revision{clitest.Converged(testNow)},
				nodes:     []*corev1.Node{clitest.Node("n1")},
				pods:      []*corev1.Pod{clitest.ReadyPod("default", "web-1")},
			}
			s := f.status(testNow)
			s.Server = "10.0.0.2:7443"
			s.addServers(servers)
			var b strings.Builder
			if err := printStatus(&b, s, testNow); err != nil {
				t.Fatal(err)
			}
			golden(t, name, b.String())
		})
	}
}
