//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/sched/nodepool/provider"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// prepareServerWithPool is like prepareServer, for a cluster with a node pool of test hosts.
func prepareServerWithPool(t *testing.T) *fleet {
	const pool = `spec:
  nodePools:
  - {name: extra, max: 3, capacity: {cpu: 1, memory: 1Gi}, scaleDownAfter: 1s}
`
	f := prepareServer(t, map[string]string{"mainstay.yaml": aCluster + pool})
	f.env = []string{
		"MAINSTAY_NODE_PROVIDER=" + binary(t, "github.com/mainstay-cluster/mainstay/test/testhost/provider"),
		"TESTHOST_NETWORK=" + f.network.Name(),
		"TESTHOST_AGENT=" + f.bin,
		"TESTHOST_IMAGES=hello:1.0=" + binary(t, "github.com/mainstay-cluster/mainstay/examples/hello"),
	}
	return f
}

// onePerNode returns the Service web and its Deployment, whose Pods need a node each.
func onePerNode(replicas int) map[string]string {
	const affinity = `      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: web}}}
`
	return map[string]string{"web.yaml": deployment("web", "hello:1.0", replicas) + affinity +
		service("web", "NodePort", "nodePort: 30080", "")}
}

// A commit that needs two more machines gets them and converges. After its revert they are gone. No request fails.
func TestNodePoolFollowsCommitAndRevert(t *testing.T) {
	t.Parallel()
	f := prepareServerWithPool(t)
	f.startServer(t)
	n1 := f.addNode(t)
	f.deploy(t, onePerNode(1))
	client := f.startProber(t, n1.url())
	checkRequests := expectNoFailures(t, client)

	f.converge(t, f.commit(t, "three replicas", onePerNode(3)))
	if err := f.hasMachines(t, 2); err != nil {
		t.Fatal(err)
	}
	f.awaitReadyPods(t, 3)
	client.awaitRequests(t) // so that the new machines serve some

	f.git(t, "revert", "--no-edit", "HEAD")
	f.converge(t, f.head(t))
	eventually(t, "the machines are gone", func() error { return f.hasMachines(t, 0) })
	checkRequests()
}

// The leader of three servers is killed while new machines join. The next one takes them over, and later drains them
// while their Pods serve requests.
func TestNodePoolSurvivesFailoverAndDrainsABusyMachine(t *testing.T) {
	t.Parallel()
	f := prepareServerWithPool(t)
	f.startServer(t)
	survivor := f.addServer(t)
	f.addServer(t)
	f.awaitVoters(t, 3)
	n1 := f.addNode(t)
	f.deploy(t, onePerNode(1))

	commit := f.commit(t, "three replicas", onePerNode(3))
	eventually(t, "the provider has created the machines", func() error { // half a test host would never join
		out, err := f.try("get", "machines")
		if err == nil && strings.Count(out, "Joining")+strings.Count(out, "Running") < 2 {
			err = errors.New(out)
		}
		return err
	})
	f.kill(t) // the first server is the leader
	survivor.repo = f.repo
	f.cluster = survivor
	f.converge(t, commit)
	eventually(t, "there are two machines", func() error { return f.hasMachines(t, 2) })

	busy := map[string]string{"busy.yaml": deployment("busy", "hello:1.0", 6) +
		service("busy", "NodePort", "nodePort: 30081", "")}
	f.converge(t, f.commit(t, "Pods for all nodes", busy))
	if nodes := f.mainstay(t, "get", "pods", "-l", "app=busy", "-o", "wide"); !strings.Contains(nodes, "extra-") {
		t.Fatalf("no machine has a Pod to drain:\n%s", nodes)
	}
	checkRequests := expectNoFailures(t, f.startProber(t, "http://"+n1.host.IP.String()+":30081/"))
	f.converge(t, f.commit(t, "one replica", onePerNode(1)))
	eventually(t, "the machines are gone", func() error { return f.hasMachines(t, 0) })
	checkRequests()
}

// addServer joins another server with the first one's environment.
func (f *fleet) addServer(t testing.TB) *cluster {
	t.Helper()
	s := f.newHostCluster(t, f.network.BareHost(t))
	s.env = f.env
	name, address := "s"+s.host.IP.String(), s.host.IP.String()+serverPort
	token := strings.TrimSpace(f.mainstay(t, "token", "create", "--role", "server", "--once", "--data-dir", f.data))
	s.launch(t, "server", "--name", name, "--repo", f.repo, "--data-dir", s.data,
		"--listen", address, "--advertise", address, "--join", f.address, "--token", token)
	t.Cleanup(func() { s.stop(t) })
	s.awaitAPI(t)
	return s
}

// awaitVoters waits until n servers have a vote.
func (f *fleet) awaitVoters(t testing.TB, n int) {
	t.Helper()
	eventually(t, "the servers vote", func() error {
		out, err := f.try("server", "list", "--data-dir", f.data, "-o", "json")
		if err == nil && strings.Count(out, `"Voter"`) < n {
			err = errors.New(out)
		}
		return err
	})
}

// hasMachines returns an error unless the provider has n machines, and the cluster has a node for each.
func (f *fleet) hasMachines(t testing.TB, n int) error {
	t.Helper()
	hosts := testhost.Provider{Network: f.network.Name()}
	machines, err := hosts.List(t.Context(), provider.ListRequest{Cluster: "fleet"})
	nodes := strings.Fields(f.mainstay(t, "get", "nodes", "-l", "mainstay.dev/pool", "-o", "name"))
	if err == nil && (len(machines) != n || len(nodes) != n) {
		err = fmt.Errorf("the machines are %v and their nodes %v, want %d", machines, nodes, n)
	}
	return err
}
