package status

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/health/quorum"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// serversReached returns one server per argument; the argument says whether it responds. The first server is the leader
// if it responds.
func serversReached(reached ...bool) []quorum.Member {
	list := []quorum.Member{}
	for i, r := range reached {
		list = append(list, quorum.Member{
			Name:      fmt.Sprint("s", i+1),
			Address:   fmt.Sprintf("10.0.0.%d:7443", i+1),
			Role:      "Voter",
			Reachable: r,
			Leader:    r && i == 0,
			Version:   "v1",
		})
	}
	return list
}

func TestStatusOfServers(t *testing.T) {
	const diskFull = "the disk of /d/raft is full: free at least 8 MiB"
	lagging := serversReached(true, true, true)
	lagging[2].Lag = 12
	electing := serversReached(true, true, false)
	electing[0].Leader = false
	oneFull := serversReached(true, true, true)
	oneFull[1].Problem = diskFull
	allFull := serversReached(true)
	allFull[0].Problem = diskFull
	allFull[0].Leader = false
	for name, servers := range map[string][]quorum.Member{
		"status-calm":           serversReached(true),
		"status-servers":        lagging,
		"status-server-down":    serversReached(true, false, true),
		"status-electing":       electing,
		"status-no-quorum":      serversReached(false, true, false),
		"status-disk-full":      oneFull,
		"status-all-disks-full": allFull,
	} {
		t.Run(name, func(t *testing.T) {
			f := &statusInput{
				cluster:   *clusterAt(commit1, commit1[:12]),
				revisions: []*object.Revision{converged(testNow)},
				nodes:     []*corev1.Node{node("n1")},
				pods:      []*corev1.Pod{readyPod("default", "web-1")},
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
