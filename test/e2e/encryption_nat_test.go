//go:build integration

package e2e

import (
	"bytes"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/internal/object/encryption"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

const scatteredCluster = aCluster + "spec: {network: {encryption: wireguard, ipv6: true}}\n"

// scatteredFleet has a server that is no node, and four nodes: n1 has IPv4 and IPv6, n2 and n3 have the same address
// behind NAT routers of their own, and n4 has only IPv6.
type scatteredFleet struct {
	*fleet
	routers []*testhost.Host
	server  []netip.Addr
}

func newScatteredFleet(t *testing.T) *scatteredFleet {
	f := &scatteredFleet{fleet: prepareServer(t, map[string]string{"mainstay.yaml": scatteredCluster})}
	f.server = []netip.Addr{f.host.IP, f.host.AddIPv6(t)}
	f.listen = serverPort
	f.startServer(t)
	on := func(host *testhost.Host) *cluster {
		return &cluster{host: host, data: filepath.Join(host.Dir, "mainstay")}
	}
	public := f.newHostCluster(t, f.network.BareHost(t))
	public.host.AddIPv6(t)
	f.addNodeOn(t, public)
	for range 2 {
		nat := f.network.NAT(t, netip.MustParseAddr("192.168.1.10"))
		f.routers = append(f.routers, nat.Router)
		f.addNodeOn(t, on(nat.Host))
	}
	onlyIPv6 := on(f.network.BareHost(t))
	onlyIPv6.host.UseOnlyIPv6(t)
	onlyIPv6.args = []string{"--server", netip.AddrPortFrom(f.server[1], 7443).String()}
	f.addNodeOn(t, onlyIPv6)
	for _, m := range f.nodes[1:] {
		m.host.PostgresImage(t, "postgres:15")
	}
	return f
}

// isLeak reports whether a packet between two nodes is outside the tunnels, or any packet can be read.
func (f *scatteredFleet) isLeak(p testhost.Packet) bool {
	if bytes.Contains(p.Data, []byte("INSERT INTO paid")) || bytes.Contains(p.Data, []byte(", version ")) {
		return true
	}
	isTunnel := p.From.Port() == encryption.DefaultPort || p.To.Port() == encryption.DefaultPort
	isServer := func(end netip.AddrPort) bool { return end.Addr() == f.server[0] || end.Addr() == f.server[1] }
	isTransport := p.Protocol == unix.IPPROTO_TCP || p.Protocol == unix.IPPROTO_UDP
	return isTransport && !isTunnel && !isServer(p.From) && !isServer(p.To)
}

// checkWorks checks that every node reaches the Pods of all nodes, and that the server reaches every agent.
func (f *scatteredFleet) checkWorks(t *testing.T, l *ledger) {
	t.Helper()
	for _, m := range f.nodes {
		for _, p := range f.pods(t, "-l", "app=web") {
			ip := f.kubectl(t, "get", "pod", p.Name, "-o", "jsonpath={.status.podIP}")
			m.awaitOutput(t, []string{"curl", "-sS", "--max-time", "5", "http://" + ip + ":8080/"}, p.Name)
		}
	}
	for _, p := range f.pods(t, "-l", "app=web") {
		f.awaitOutput(t, []string{f.bin, "logs", p.Name}, "is listening")
		f.mainstay(t, "exec", p.Name, "--", "/app", "check")
	}
	l.checkComplete(t)
	f.awaitHealthy(t)
}

// databaseOn returns the database, pinned to a node.
func databaseOn(node string) map[string]string {
	const grace = "      terminationGracePeriodSeconds"
	selector := "      nodeSelector: {kubernetes.io/hostname: " + node + "}\n"
	return map[string]string{"db.yaml": strings.Replace(database, grace, selector+grace, 1)}
}

func TestClusterSpansNATAndIPv6(t *testing.T) {
	t.Parallel()
	f := newScatteredFleet(t)
	files := databaseOn("n2")
	files["web.yaml"] = f.web("hello:1.0")
	f.deploy(t, files)
	l := openLedger(t, f.fleet, f.nodes[0])
	f.checkWorks(t, l)

	stop := f.network.Capture(t, f.isLeak)
	step := func(name string, do func(t *testing.T)) {
		if !t.Run(name, func(t *testing.T) { do(t); f.checkWorks(t, l) }) {
			t.FailNow()
		}
	}
	for _, to := range []string{"n3", "n4"} {
		step("the volume moves to "+to, func(t *testing.T) {
			f.converge(t, f.commit(t, "move the database", databaseOn(to)))
			f.awaitOutput(t, []string{f.bin, "get", "pv"}, "Bound", "on "+to)
		})
	}
	step("the move is reverted", func(t *testing.T) {
		f.git(t, "revert", "--no-edit", "HEAD")
		f.converge(t, f.head(t))
	})
	containers := f.containersOn(t, f.nodes...)
	step("each agent restarts", func(t *testing.T) {
		for _, m := range f.nodes {
			m.kill(t)
			l.checkComplete(t)
			f.startAgent(t, m)
			f.awaitHeartbeats(t, m)
		}
	})
	step("a NAT router gets another address", func(t *testing.T) { f.network.Renumber(t, f.routers[1]) })
	step("a node behind NAT rotates its key", func(t *testing.T) { f.rotateKey(t, f.nodes[2]) })
	step("the cluster is rebuilt from Git", f.rebuildServer)
	for _, p := range stop() {
		t.Errorf("a packet from %s to %s is not encrypted", p.From, p.To)
	}

	step("encryption is turned off and on", func(t *testing.T) {
		f.write(t, map[string]string{"mainstay.yaml": strings.Replace(scatteredCluster, "wireguard", "none", 1)})
		_, differences := f.try("plan", f.repo) // the error has the notes
		if err := findLine(fmt.Sprint(differences), "NAT hides n2, n3"); err != nil {
			t.Error(err)
		}
		f.commit(t, "plain text", nil)
		f.awaitEncryption(t, false)
		f.git(t, "revert", "--no-edit", "HEAD")
		f.converge(t, f.head(t))
	})
	checkUntouched(t, containers, f.containersOn(t, f.nodes...))
}
