package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/testhost"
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
	network *testhost.Network
	nodes   []*member
	probers uint16 // number of probers started outside the cluster
}

// member is a node. The embedded cluster has its host and data; proc is its agent.
type member struct {
	*cluster
	name   string
	engine []string // additional dockerd flags
	before traces   // what was on the host before it joined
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
	network := testhost.NewNetwork(t)
	f := &fleet{network: network}
	f.cluster = f.machine(t, network.BareHost(t))
	f.address = f.host.IP.String() + serverPort
	f.repo = filepath.Join(f.host.Dir, "repo")
	f.begin(t, map[string]string{"mainstay.yaml": files["mainstay.yaml"]})
	t.Cleanup(func() { f.stop(t) })
	f.serve(t)
	return f
}

// addNode makes a host, starts its engine with the given additional flags, and joins it to the cluster.
func (f *fleet) addNode(t testing.TB, engine ...string) *member {
	t.Helper()
	return f.addNodeAt(t, "", engine...)
}

// addNodeAt is like addNode, for an agent that keeps its data in the given directory; "" for the usual one.
func (f *fleet) addNodeAt(t testing.TB, data string, engine ...string) *member {
	t.Helper()
	host := f.network.BareHost(t)
	host.StartEngine(t, engine...)
	loadImages(t, host)
	m := &member{cluster: f.machine(t, host), name: fmt.Sprintf("n%d", len(f.nodes)+1), engine: engine}
	if data != "" {
		m.data = data
	}
	m.before = hostTraces(t, host)
	t.Cleanup(func() { m.stop(t) })
	f.nodes = append(f.nodes, m)
	f.join(t, m)
	return m
}

// deploy waits until all nodes are Ready, commits files, and waits until the commit has converged.
func (f *fleet) deploy(t testing.TB, files map[string]string) {
	t.Helper()
	for _, m := range f.nodes {
		f.awaitNode(t, m.name, "Ready")
	}
	f.converge(t, f.commit(t, "shop", files))
}

// loadImages creates the images that the tests use on a host.
func loadImages(t testing.TB, host *testhost.Host) {
	t.Helper()
	hello := binary(t, "github.com/mainstay-cluster/mainstay/examples/hello")
	host.BinaryImage(t, hello, "hello:1.0", "hello:2.0")
	host.BinaryImage(t, binary(t, "github.com/mainstay-cluster/mainstay/e2e/probe"), "probe:1.0")
}

// machine prepares a host for a server or an agent: it adds the default route and sets the paths.
func (f *fleet) machine(t testing.TB, host *testhost.Host) *cluster {
	t.Helper()
	host.Run(t, "ip", "route", "add", "default", "via", f.network.Gateway().String())
	return &cluster{
		host: host,
		data: filepath.Join(host.Dir, "mainstay"),
		bin:  binary(t, "github.com/mainstay-cluster/mainstay/cmd/mainstay"),
	}
}

// serve starts the server and waits until it answers.
func (f *fleet) serve(t testing.TB) {
	t.Helper()
	f.launch(t, "server", "--repo", f.repo, "--data-dir", f.data, "--listen", f.address, "--advertise", f.address)
	f.eventually(t, "the server answers", func() error {
		_, err := f.try("version")
		return err
	})
}

// join starts a node's agent with a new token, so that it joins the cluster.
func (f *fleet) join(t testing.TB, m *member) {
	t.Helper()
	token, err := f.run(f.bin, "token", "create", "--role", "agent", "--once", "--data-dir", f.data)
	if err != nil {
		t.Fatal(err)
	}
	f.startAgent(t, m, "--token", strings.TrimSpace(token))
}

// startAgent starts a node's agent with additional flags. An agent that has joined before needs no token.
func (f *fleet) startAgent(t testing.TB, m *member, args ...string) {
	t.Helper()
	usual := []string{
		"agent",
		"--server", f.address,
		"--data-dir", m.data,
		"--docker-host", m.host.DockerHost(),
		"--node-name", m.name,
	}
	m.launch(t, append(usual, args...)...)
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
	f.eventually(t, "node "+node+" is "+status, func() error {
		got, err := f.statusOf(node)
		if err == nil && got != status {
			err = errors.New(got)
		}
		return err
	})
}

// containersOn returns Mainstay's running containers on some nodes, by node and name.
func (f *fleet) containersOn(t testing.TB, nodes ...*member) map[string]container {
	t.Helper()
	all := map[string]container{}
	for _, m := range nodes {
		for name, c := range m.containers(t) {
			all[m.name+" "+name] = c
		}
	}
	return all
}

// awaitDNS waits until a node's agent listens for DNS requests.
func (f *fleet) awaitDNS(t testing.TB, m *member) {
	t.Helper()
	m.eventually(t, m.name+" answers DNS requests", func() error {
		const port53 = ":0035 "
		if sockets := m.host.Run(t, "cat", "/proc/net/udp"); !strings.Contains(sockets, port53) {
			return errors.New("no process listens on port 53:\n" + sockets)
		}
		return nil
	})
}
