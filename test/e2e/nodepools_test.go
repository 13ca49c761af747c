//go:build integration

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/controllers/nodepools/provider"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// A commit that needs two more machines gets them and converges. After its revert they are gone. No request fails.
func TestNodePoolFollowsCommitAndRevert(t *testing.T) {
	t.Parallel()
	const pool = `spec:
  nodePools:
  - {name: extra, max: 3, capacity: {cpu: 1, memory: 1Gi}, scaleDownAfter: 1s}
`
	const onePerNode = `      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: web}}}
`
	web := func(replicas int) map[string]string {
		return map[string]string{"web.yaml": deployment("web", "hello:1.0", replicas) + onePerNode +
			service("web", "NodePort", "nodePort: 30080", "")}
	}
	f := prepareServer(t, map[string]string{"mainstay.yaml": aCluster + pool})
	f.env = []string{
		"MAINSTAY_NODE_PROVIDER=" + binary(t, "github.com/mainstay-cluster/mainstay/test/testhost/provider"),
		"TESTHOST_NETWORK=" + f.network.Name(),
		"TESTHOST_AGENT=" + f.bin,
		"TESTHOST_IMAGES=hello:1.0=" + binary(t, "github.com/mainstay-cluster/mainstay/examples/hello"),
	}
	f.startServer(t)
	n1 := f.addNode(t)
	f.deploy(t, web(1))
	client := f.startProber(t, n1.url())
	checkRequests := expectNoFailures(t, client)

	f.converge(t, f.commit(t, "three replicas", web(3)))
	if err := f.hasMachines(t, 2); err != nil {
		t.Fatal(err)
	}
	f.awaitReadyPods(t, 3)
	client.awaitRequests(t) // so that the new machines serve some

	f.git(t, "revert", "--no-edit", "HEAD")
	f.converge(t, f.head(t))
	f.eventually(t, "the machines are gone", func() error { return f.hasMachines(t, 0) })
	checkRequests()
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
