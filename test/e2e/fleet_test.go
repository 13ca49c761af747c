//go:build integration

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

const (
	serverPort = ":7443"
	// nodePort is the port of Service web on every node.
	nodePort = ":30080"
	// probePort is the host port where the prober in a Pod serves its results.
	probePort = ":9000"
	// firstProbePort is the first port where probers outside the cluster serve their results.
	firstProbePort = 9000
)

// fleet is a server and several nodes, each on a host of its own. The embedded cluster is the server.
type fleet struct {
	*cluster
	address string // of the server
	listen  string // where the server listens, if not at address
	network *testhost.Network
	nodes   []*fleetNode
	probers uint16 // number of probers started outside the cluster

	probeFlags    []string // for those, and for the prober of the shop
	fastReadiness bool     // the shop's readiness probes time out after one second
}

// fleetNode is a node. The embedded cluster has its host and data; proc is its agent.
type fleetNode struct {
	*cluster
	name   string
	engine []string  // additional dockerd flags
	before hostState // what was on the host before it joined
}

// newFleet starts a server and n nodes, commits files, and returns when the commit has converged.
func newFleet(t testing.TB, n int, files map[string]string) *fleet {
	t.Helper()
	f := newServer(t, files)
	for range n {
		f.addNode(t)
	}
	f.deploy(t, files)
	return f
}

// newServer starts a server without nodes. From files, it commits only mainstay.yaml, the cluster's settings.
func newServer(t testing.TB, files map[string]string) *fleet {
	t.Helper()
	f := prepareServer(t, files)
	f.startServer(t)
	return f
}

// prepareServer is like newServer, but does not start the server.
func prepareServer(t testing.TB, files map[string]string) *fleet {
	t.Helper()
	network := testhost.NewNetwork(t)
	f := &fleet{network: network}
	f.cluster = f.newHostCluster(t, network.BareHost(t))
	f.address = f.host.IP.String() + serverPort
	f.repo = filepath.Join(f.host.Dir, "repo")
	f.initRepository(t, map[string]string{"mainstay.yaml": files["mainstay.yaml"]})
	t.Cleanup(func() { f.stop(t) })
	return f
}

// addNode creates a host, starts its engine with the given additional flags, and joins it to the cluster.
func (f *fleet) addNode(t testing.TB, engine ...string) *fleetNode {
	t.Helper()
	return f.addNodeAt(t, "", engine...)
}

// addNodeAt is like addNode, for an agent that keeps its data in the given directory; "" for the usual one.
func (f *fleet) addNodeAt(t testing.TB, data string, engine ...string) *fleetNode {
	t.Helper()
	c := f.newHostCluster(t, f.network.BareHost(t))
	if data != "" {
		c.data = data
	}
	return f.addNodeOn(t, c, engine...)
}

// addNodeOn is like addNode, for a host whose network is set up.
func (f *fleet) addNodeOn(t testing.TB, c *cluster, engine ...string) *fleetNode {
	t.Helper()
	c.host.StartEngine(t, engine...)
	loadImages(t, c.host)
	m := &fleetNode{cluster: c, name: fmt.Sprintf("n%d", len(f.nodes)+1), engine: engine}
	m.bin = f.bin
	m.before = readHostState(t, c.host)
	t.Cleanup(func() { m.stop(t) })
	f.nodes = append(f.nodes, m)
	f.join(t, m)
	return m
}

// deploy waits until all nodes accept Pods, commits files, and waits until the commit has converged.
func (f *fleet) deploy(t testing.TB, files map[string]string) {
	t.Helper()
	for _, m := range f.nodes {
		// A new node is Ready as soon as it registers, and then sets up its network. If that is slow, it can lose its
		// first Pods to evictSoon. It saves its Pod range when it is done.
		eventually(t, m.name+" has set up its network", func() error {
			_, err := os.Stat(filepath.Join(m.data, "node", "network.json"))
			return err
		})
		eventually(t, m.name+" accepts Pods", func() error { return f.isSchedulable(m.name) })
	}
	f.converge(t, f.commit(t, "shop", files))
}

// isSchedulable returns an error unless a node is Ready and has no taints. A taint is removed only some time after its
// cause.
func (f *fleet) isSchedulable(name string) error {
	out, err := f.try("get", "node", name, "-o", "json")
	if err != nil {
		return err
	}
	var node struct {
		Spec   struct{ Taints []struct{ Key string } }
		Status struct{ Conditions []condition }
	}
	if err := json.Unmarshal([]byte(out), &node); err != nil {
		return err
	}
	isReady := func(c condition) bool { return c.Type == "Ready" && c.Status == "True" }
	if len(node.Spec.Taints) > 0 || !slices.ContainsFunc(node.Status.Conditions, isReady) {
		return fmt.Errorf("it is %+v", node)
	}
	return nil
}

// loadImages creates the images that the tests use on a host.
func loadImages(t testing.TB, host *testhost.Host) {
	t.Helper()
	hello := binary(t, "github.com/mainstay-cluster/mainstay/examples/hello")
	host.BinaryImage(t, hello, "hello:1.0", "hello:2.0")
	host.BinaryImage(t, binary(t, "github.com/mainstay-cluster/mainstay/test/e2e/probe"), "probe:1.0")
}

// newHostCluster prepares a host for a server or an agent: it adds the default route and sets the paths.
func (f *fleet) newHostCluster(t testing.TB, host *testhost.Host) *cluster {
	t.Helper()
	host.Run(t, "ip", "route", "add", "default", "via", f.network.Gateway().String())
	return &cluster{
		host: host,
		data: filepath.Join(host.Dir, "mainstay"),
		bin:  binary(t, "github.com/mainstay-cluster/mainstay/cmd/mainstay"),
	}
}

// startServer starts the server and waits until it responds.
func (f *fleet) startServer(t testing.TB) {
	t.Helper()
	listen := f.address
	if f.listen != "" {
		listen = f.listen
	}
	f.launch(t, "server", "--repo", f.repo, "--data-dir", f.data, "--listen", listen, "--advertise", f.address)
	f.awaitAPI(t)
}

// join starts a node's agent with a new token, so that it joins the cluster.
func (f *fleet) join(t testing.TB, m *fleetNode) {
	t.Helper()
	var token string
	eventually(t, "the server creates a token", func() (err error) {
		token, err = f.try("token", "create", "--role", "agent", "--once", "--data-dir", f.data)
		return err
	})
	f.startAgent(t, m, "--token", strings.TrimSpace(token))
}

// startAgent starts a node's agent with additional flags. An agent that has joined before needs no token.
func (f *fleet) startAgent(t testing.TB, m *fleetNode, args ...string) {
	t.Helper()
	usual := []string{
		"agent",
		"--server", f.address,
		"--data-dir", m.data,
		"--docker-host", m.host.DockerHost(),
		"--node-name", m.name,
	}
	m.launch(t, slices.Concat(usual, m.args, args)...)
}

// statusOf returns the STATUS column of a node.
func (f *fleet) statusOf(node string) (string, error) {
	out, err := f.try("get", "node", node)
	if err != nil {
		return "", err
	}
	lines := strings.Split(strings.TrimSpace(out), "\n")
	return strings.Fields(lines[len(lines)-1])[1], nil
}

// awaitNode waits until a node's STATUS column has the given value.
func (f *fleet) awaitNode(t testing.TB, node, status string) {
	t.Helper()
	eventually(t, "node "+node+" is "+status, func() error {
		got, err := f.statusOf(node)
		if err == nil && got != status {
			err = errors.New(got)
		}
		return err
	})
}

// awaitHeartbeats waits until the server has received a new heartbeat from each of the nodes, and they are Ready. Ready
// alone does not show that a node is connected: it stays Ready for a while without heartbeats.
func (f *fleet) awaitHeartbeats(t testing.TB, nodes ...*fleetNode) {
	t.Helper()
	since := time.Now()
	for _, m := range nodes {
		eventually(t, "a heartbeat of "+m.name+" arrives", func() error {
			ready := f.condition(t, "node", m.name, "Ready")
			if ready.Status != "True" || !ready.LastHeartbeatTime.After(since) {
				return fmt.Errorf("its condition is %+v", ready)
			}
			return nil
		})
	}
}

// containersOn returns Mainstay's running containers on some nodes, by node and name.
func (f *fleet) containersOn(t testing.TB, nodes ...*fleetNode) map[string]container {
	t.Helper()
	all := map[string]container{}
	for _, m := range nodes {
		for name, c := range m.containers(t) {
			all[m.name+" "+name] = c
		}
	}
	return all
}

// awaitDNS waits until a node's agent listens for DNS requests, and not only its fallback server.
func (f *fleet) awaitDNS(t testing.TB, m *fleetNode) {
	t.Helper()
	eventually(t, m.name+" serves DNS", func() error {
		sockets := m.host.Run(t, "ss", "--udp", "--listening", "--numeric", "--processes")
		return findLine(sockets, ":53 ", fmt.Sprintf("pid=%d,", m.proc.Process.Pid))
	})
}

// listens returns an error unless the host has an IPv4 socket with the given local port. protocol is tcp or udp.
func (c *cluster) listens(t testing.TB, protocol string, port int) error {
	t.Helper()
	sockets := c.host.Run(t, "cat", "/proc/net/"+protocol)
	if !regexp.MustCompile(fmt.Sprintf(`: \w+:%04X `, port)).MatchString(sockets) {
		return fmt.Errorf("no process listens on port %d:\n%s", port, sockets)
	}
	return nil
}

// awaitNetworkSync waits until every agent receives changes of Services. After a server restart, heartbeats do not
// prove that: agents poll for the network separately, with a back-off of its own. It works once for each fleet.
func (f *fleet) awaitNetworkSync(t testing.TB) {
	t.Helper()
	const marker = "{apiVersion: v1, kind: Service, metadata: {name: marker}, spec: {ports: [{port: 80}]}}\n"
	f.converge(t, f.commit(t, "a new Service", map[string]string{"marker.yaml": marker}))
	for _, m := range f.nodes {
		eventually(t, m.name+" knows the new Service", func() error { return m.hasSavedRouteTo("marker") })
	}
}

// except returns all nodes but the given one.
func (f *fleet) except(m *fleetNode) []*fleetNode {
	return slices.DeleteFunc(slices.Clone(f.nodes), func(other *fleetNode) bool { return other == m })
}

// staysReady watches all nodes for d, and fails the test if one is not Ready.
func (f *fleet) staysReady(t *testing.T, d time.Duration) {
	t.Helper()
	for start := time.Now(); time.Since(start) < d; time.Sleep(time.Second) {
		out := f.mainstay(t, "get", "nodes")
		for _, m := range f.nodes {
			if err := findLine(out, m.name+" ", " Ready "); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// unplug takes a node's link down. plugIn brings it up again.
func (f *fleet) unplug(t testing.TB, m *fleetNode) (plugIn func()) {
	t.Helper()
	m.host.Run(t, "ip", "link", "set", "eth0", "down")
	return func() {
		t.Helper()
		m.host.Run(t, "ip", "link", "set", "eth0", "up")
		m.host.Run(t, "ip", "route", "add", "default", "via", f.network.Gateway().String())
	}
}

// drop makes a host drop all incoming packets that match, until stopDropping is called.
func (c *cluster) drop(t testing.TB, match string) {
	t.Helper()
	c.host.Run(t, "nft", "add table ip cut; add chain ip cut in { type filter hook prerouting priority -500; };"+
		"add rule ip cut in "+match+" drop")
}

func (c *cluster) stopDropping(t testing.TB) {
	t.Helper()
	c.host.Run(t, "nft", "delete table ip cut")
}

// podNames returns the names and UIDs of all Pods, sorted.
func (f *fleet) podNames(t testing.TB) []string {
	t.Helper()
	var names []string
	for _, p := range f.pods(t) {
		names = append(names, p.Name+" "+p.UID)
	}
	slices.Sort(names)
	return names
}

// checkUntouched fails the test if a container of before is gone or was restarted. after may have more containers.
func checkUntouched(t *testing.T, before, after map[string]container) {
	t.Helper()
	byID := map[string]container{} // a Compose service may get its name at any time
	for _, c := range after {
		byID[c.ID] = c
	}
	for name, c := range before {
		if diff := cmp.Diff(c, byID[c.ID]); diff != "" {
			t.Errorf("%s was touched:\n%s", name, diff)
		}
	}
}

// awaitNoContainers waits until none of Mainstay's containers runs on a node.
func (m *fleetNode) awaitNoContainers(t testing.TB) {
	t.Helper()
	eventually(t, "the Pods are gone from "+m.name, func() error {
		if left := m.containers(t); len(left) > 0 {
			return fmt.Errorf("%v", left)
		}
		return nil
	})
}
