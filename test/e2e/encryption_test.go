//go:build integration

package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netns"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

const (
	encryptedCluster = aCluster + "spec: {network: {encryption: wireguard}}\n"
	plantedText      = "nobody between the nodes may read this"
	// talkPort is where the test itself listens, in Pods and on hosts.
	talkPort = 7000
)

// talkers returns two Pods on a node, one of them on the host's network, and a NodePort Service for each.
func talkers(node int) string {
	const manifest = `---
apiVersion: v1
kind: Pod
metadata: {name: %[1]s-%[2]d, labels: {app: %[1]s-%[2]d}}
spec: {nodeName: n%[2]d, hostNetwork: %[3]t, containers: [{name: app, image: "hello:1.0"}]}
---
apiVersion: v1
kind: Service
metadata: {name: %[1]s-%[2]d}
spec:
  type: NodePort
  clusterIP: 10.96.0.%[4]d
  selector: {app: %[1]s-%[2]d}
  ports: [{port: 7000, nodePort: 30%[4]d}]
`
	return fmt.Sprintf(manifest, "pod", node, false, 100+node) + fmt.Sprintf(manifest, "host", node, true, 200+node)
}

// localService leads to the Pod on the third node. Only clients inside the cluster can use it through other nodes.
const localService = `---
apiVersion: v1
kind: Service
metadata: {name: local}
spec: {type: NodePort, externalTrafficPolicy: Local, selector: {app: pod-3}, ports: [{port: 7000, nodePort: 30300}]}
`

// talker is a network namespace in which the test opens sockets.
type talker struct {
	name     string
	netns    string // "" for the test process's own
	address  string // of listener
	service  int    // the number in the address and the node port of its Service
	listener *net.TCPListener
}

func (k *talker) do(t testing.TB, fn func()) {
	t.Helper()
	if k.netns == "" {
		fn()
		return
	}
	ns, err := netns.GetFromPath(k.netns)
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()
	testhost.InNetNS(t, ns, fn)
}

func (k *talker) listen(t testing.TB) {
	t.Helper()
	var err error
	k.do(t, func() { k.listener, err = net.ListenTCP("tcp4", &net.TCPAddr{Port: talkPort}) })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { k.listener.Close() })
}

// talkersOf returns the Pod and the host of a node that runs talkers. Both listen.
func (f *fleet) talkersOf(t testing.TB, number int) (pod, host *talker) {
	t.Helper()
	m := f.nodes[number-1]
	name := fmt.Sprint("pod-", number)
	pod = &talker{name: name, service: 100 + number}
	for container, c := range m.containers(t) {
		if strings.Contains(container, name) {
			pod.netns = fmt.Sprintf("/proc/%d/ns/net", c.Pid)
		}
	}
	ip := f.kubectl(t, "get", "pod", name, "-o", "jsonpath={.status.podIP}")
	pod.address = net.JoinHostPort(ip, fmt.Sprint(talkPort))
	host = &talker{name: m.name, netns: m.host.NetNS, service: 200 + number}
	host.address = netip.AddrPortFrom(m.host.IP, talkPort).String()
	pod.listen(t)
	host.listen(t)
	return pod, host
}

// talkPath is one way from a talker to another.
type talkPath struct {
	from, to *talker
	address  string
}

func (p talkPath) String() string { return p.from.name + " to " + p.to.name + " at " + p.address }

// conversation holds both ends of a connection.
type conversation struct {
	path           talkPath
	client, server net.Conn
}

// open connects, as soon as the path works.
func (f *fleet) open(t testing.TB, p talkPath) conversation {
	t.Helper()
	c := conversation{path: p}
	eventually(t, "connection from "+p.String(), func() (err error) {
		p.from.do(t, func() { c.client, err = net.DialTimeout("tcp4", p.address, patience/6) })
		return err
	})
	err := p.to.listener.SetDeadline(time.Now().Add(patience))
	if err == nil {
		c.server, err = p.to.listener.Accept()
	}
	if err != nil {
		t.Fatalf("%s: %v", p, err)
	}
	t.Cleanup(func() { c.client.Close(); c.server.Close() })
	return c
}

func (f *fleet) openAll(t testing.TB, paths []talkPath) (all []conversation) {
	t.Helper()
	for _, p := range paths {
		all = append(all, f.open(t, p))
	}
	return all
}

// send sends several full packets of plantedText.
func send(from, to net.Conn) error {
	text := bytes.Repeat([]byte(plantedText), 200)
	deadline := time.Now().Add(patience)
	if err := errors.Join(from.SetDeadline(deadline), to.SetDeadline(deadline)); err != nil {
		return err
	}
	if _, err := from.Write(text); err != nil {
		return err
	}
	_, err := io.ReadFull(to, text)
	return err
}

// talk sends plantedText in both directions of all connections. The servers begin.
func talk(t testing.TB, all []conversation) {
	t.Helper()
	for _, c := range all {
		if err := errors.Join(send(c.server, c.client), send(c.client, c.server)); err != nil {
			t.Fatalf("%s: %v", c.path, err)
		}
	}
}

// sources returns the client's address as each server sees it.
func sources(all []conversation) map[string]string {
	seen := map[string]string{}
	for _, c := range all {
		seen[c.path.String()] = c.server.RemoteAddr().(*net.TCPAddr).IP.String()
	}
	return seen
}

// readablePackets returns the ends of the packets in which plantedText can be read while fn runs.
func (f *fleet) readablePackets(t testing.TB, fn func()) (ends []string) {
	t.Helper()
	stop := f.network.Capture(t, func(p testhost.Packet) bool { return bytes.Contains(p.Data, []byte(plantedText)) })
	fn()
	for _, p := range stop() {
		ends = append(ends, fmt.Sprint(p.From, ">", p.To))
	}
	return ends
}

// newTalkingFleet starts three nodes with strict reverse path filtering. The third is in another subnet. It returns all
// sorts of paths between them.
func newTalkingFleet(t testing.TB) (*fleet, []talkPath) {
	f := newServer(t, defaultSettings())
	f.addNode(t)
	f.addNode(t)
	remote := f.newHostCluster(t, f.network.BareHost(t))
	subnet := netip.PrefixFrom(remote.host.IP, 24).Masked()
	remote.host.IP = netip.MustParseAddr("10.98.0.3")
	remote.host.Run(t, "sh", "-c", fmt.Sprintf(
		"ip addr flush dev eth0 && ip addr add %s dev eth0 && ip route add %s dev eth0 && ip route add default via %s",
		remote.host.IP, subnet, f.network.Gateway()))
	for _, host := range []*testhost.Host{f.host, f.nodes[0].host, f.nodes[1].host} {
		host.Run(t, "ip", "route", "add", remote.host.IP.String(), "dev", "eth0")
	}
	f.addNodeOn(t, remote)
	f.deploy(t, map[string]string{"talkers.yaml": talkers(1) + talkers(2) + talkers(3) + localService})
	var pods, hosts []*talker
	for i, m := range f.nodes {
		m.host.Run(t, "sysctl", "-qw", "net.ipv4.conf.all.rp_filter=1")
		pod, host := f.talkersOf(t, i+1)
		pods, hosts = append(pods, pod), append(hosts, host)
	}
	var paths []talkPath
	for _, pair := range [][2]int{{0, 1}, {0, 2}, {2, 0}} {
		from, to := pair[0], pair[1]
		for _, server := range []*talker{pods[to], hosts[to]} {
			service := fmt.Sprintf("10.96.0.%d:%d", server.service, talkPort)
			for _, client := range []*talker{pods[from], hosts[from]} {
				paths = append(paths, talkPath{client, server, server.address}, talkPath{client, server, service})
			}
			if from == 0 {
				nodePort := fmt.Sprintf("%s:30%d", f.nodes[from].host.IP, server.service)
				paths = append(paths, talkPath{&talker{name: "outside"}, server, nodePort})
			}
		}
	}
	return f, append(paths, talkPath{pods[0], pods[2], f.nodes[1].host.IP.String() + ":30300"})
}

// awaitEncryption waits until all nodes have switched their routes.
func (f *fleet) awaitEncryption(t testing.TB, isOn bool) {
	t.Helper()
	for _, m := range f.nodes {
		eventually(t, fmt.Sprint(m.name, " has encrypted routes: ", isOn), func() error {
			routes := m.host.Run(t, "ip", "route")
			encrypted := strings.Count(routes, " dev mw-")
			if isOn && encrypted < len(f.nodes)-1 || !isOn && encrypted > 0 {
				return errors.New(routes)
			}
			return nil
		})
	}
}

// awaitHealthy waits until `mainstay health` finds nothing.
func (f *fleet) awaitHealthy(t testing.TB) {
	t.Helper()
	f.awaitOutput(t, []string{f.bin, "health"}, "Healthy")
}

func TestEncryptionIsTurnedOnAndOffWithoutBreakingAConnection(t *testing.T) {
	t.Parallel()
	f, paths := newTalkingFleet(t)
	containers := f.containersOn(t, f.nodes...)
	older := f.openAll(t, paths)
	if len(f.readablePackets(t, func() { talk(t, older) })) == 0 {
		t.Fatal("the capture sees nothing even without encryption")
	}

	f.converge(t, f.commit(t, "encrypt", map[string]string{"mainstay.yaml": encryptedCluster}))
	f.awaitEncryption(t, true)
	talk(t, older)
	var newer []conversation
	readable := f.readablePackets(t, func() {
		talk(t, older)
		newer = f.openAll(t, paths)
		talk(t, newer)
		f.mainstay(t, "logs", "pod-3")
	})
	if len(readable) > 0 {
		t.Errorf("these packets are not encrypted: %v", readable)
	}
	if diff := cmp.Diff(sources(older), sources(newer)); diff != "" {
		t.Errorf("NetworkPolicies would see other clients:\n%s", diff)
	}
	f.checkSpoofingFails(t, paths[0])

	f.git(t, "revert", "--no-edit", "HEAD")
	f.converge(t, f.head(t))
	f.awaitEncryption(t, false)
	talk(t, append(older, newer...))
	checkUntouched(t, containers, f.containersOn(t, f.nodes...))
}

// checkSpoofingFails sends a plain packet from the server's host that claims to be from a Pod. p leads from a Pod on
// the first node to one on the second.
func (f *fleet) checkSpoofingFails(t *testing.T, p talkPath) {
	victim := f.nodes[1].host
	victim.Run(t, "sysctl", "-qw", "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.eth0.rp_filter=0")
	claimed := netip.MustParseAddrPort(p.from.address).Addr().String()
	target := netip.MustParseAddrPort(p.to.address)
	f.host.Run(t, "ip", "addr", "add", claimed, "dev", "lo")
	f.host.Run(t, "ip", "route", "add", target.Addr().String(), "via", victim.IP.String())
	// The owner opens the Pod to other hosts, so that only the source address can stop a packet.
	rule := "DOCKER-USER -i eth0 -p udp -d " + target.Addr().String() + " -j ACCEPT"
	victim.Run(t, "sh", "-c", "iptables -I "+rule)
	defer victim.Run(t, "sh", "-c", "iptables -D "+rule)
	var receiver *net.UDPConn
	var err error
	p.to.do(t, func() { receiver, err = net.ListenUDP("udp4", net.UDPAddrFromAddrPort(target)) })
	if err != nil {
		t.Fatal(err)
	}
	defer receiver.Close()
	// The second packet takes the same way with the host's own address. So the first one has had its chance.
	for _, source := range []string{claimed, f.host.IP.String()} {
		var conn net.Conn
		dialer := net.Dialer{LocalAddr: &net.UDPAddr{IP: net.ParseIP(source)}}
		(&talker{netns: f.host.NetNS}).do(t, func() { conn, err = dialer.Dial("udp4", target.String()) })
		if err == nil {
			_, err = conn.Write([]byte("?"))
			conn.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	receiver.SetDeadline(time.Now().Add(patience))
	_, from, err := receiver.ReadFromUDPAddrPort(make([]byte, 1))
	if err != nil || from.Addr() != f.host.IP {
		t.Errorf("the Pod got a packet from %s (%v), want only that from %s", from, err, f.host.IP)
	}
}

// P5: tunnels need no agent. Whatever else happens to them, nothing is sent in plain text.
func TestP5TunnelsSurviveFaultsAndNeverFallBack(t *testing.T) {
	t.Parallel()
	f, paths := newTalkingFleet(t)
	f.converge(t, f.commit(t, "encrypt", map[string]string{"mainstay.yaml": encryptedCluster}))
	f.awaitEncryption(t, true)
	all := f.openAll(t, paths)
	first := f.nodes[0]
	for _, fault := range []struct {
		name   string
		inject func(t *testing.T)
	}{
		{"the agents are down", func(t *testing.T) {
			for _, m := range f.nodes {
				m.kill(t)
				defer f.startAgent(t, m)
			}
			talk(t, all)
		}},
		{"the key is old", func(t *testing.T) { f.rotateKey(t, first) }},
		{"the device is deleted while the agent is down", func(t *testing.T) {
			first.kill(t)
			first.host.Run(t, "sh", "-c", "ip link del $(ip -o link | grep -o 'mw-[0-9a-f]*')")
			for _, c := range all { // this must wait for the device
				if _, err := c.client.Write([]byte(plantedText)); err != nil {
					t.Error(err)
				}
			}
			f.startAgent(t, first)
		}},
		{"the servers lose their store", func(t *testing.T) { f.rebuildServer(t) }},
	} {
		t.Run(fault.name, func(t *testing.T) {
			readable := f.readablePackets(t, func() {
				fault.inject(t)
				talk(t, all)
			})
			if len(readable) > 0 {
				t.Errorf("these packets are not encrypted: %v", readable)
			}
			f.awaitHeartbeats(t, f.nodes...)
			f.awaitHealthy(t)
		})
	}
	for _, c := range all { // they would not survive without address translation
		c.client.Close()
		c.server.Close()
	}
	if readable := f.readablePackets(t, func() { f.flushAndSend(t, first, paths) }); len(readable) > 0 {
		t.Errorf("after nftables is flushed, these packets are not encrypted: %v", readable)
	}
	last := f.nodes[2]
	last.host.Run(t, "sysctl", "-qw", "net.ipv4.conf.all.rp_filter=0") // as before it joined
	last.checkCleanup(t)
}

// flushAndSend sends datagrams from a Pod of a node that has no nftables rules, to another node's address.
func (f *fleet) flushAndSend(t *testing.T, m *fleetNode, paths []talkPath) {
	hasRule := func() error { return findLine(m.host.Run(t, "ip", "rule"), "from 10.244.") }
	m.host.Run(t, "sysctl", "-qw", "net.ipv4.conf.all.rp_filter=0")
	eventually(t, "the agent notices the looser filter", hasRule)
	m.kill(t)
	saved := filepath.Join(m.host.Dir, "ruleset")
	m.host.Run(t, "sh", "-c", `iptables-save >"$0" && nft flush ruleset`, saved)
	paths[0].from.do(t, func() {
		conn, err := net.Dial("udp4", netip.AddrPortFrom(f.nodes[1].host.IP, talkPort).String())
		if err == nil {
			_, err = conn.Write([]byte(plantedText))
			conn.Close()
		}
		if err != nil {
			t.Error(err)
		}
	})
	m.host.Run(t, "iptables-restore", saved)
	f.startAgent(t, m)
	m.awaitOutput(t, []string{"nft", "list", "tables"}, "wireguard")
}

// rotateKey makes a node's key a month old, and waits until it has been replaced.
func (f *fleet) rotateKey(t testing.TB, m *fleetNode) {
	t.Helper()
	file := filepath.Join(m.data, "node", "wireguard", "key")
	old, err := os.ReadFile(file)
	if err := errors.Join(err, os.Chtimes(file, time.Time{}, time.Now().AddDate(0, 0, -31))); err != nil {
		t.Fatal(err)
	}
	eventually(t, m.name+" has a new key", func() error {
		if key, err := os.ReadFile(file); err != nil || bytes.Equal(key, old) {
			return fmt.Errorf("not yet (%v)", err)
		}
		return nil
	})
	everything := f.kubectl(t, "get", "nodes,events", "-A", "-o", "json")
	if strings.Contains(everything, strings.TrimSpace(string(old))) {
		t.Error("the API shows a private key")
	}
}

// P15, P16: with a closed port, the commit fails and names it, and the cluster keeps working.
func TestP15EncryptionNamesTheClosedPort(t *testing.T) {
	t.Parallel()
	f := newWeb(t, 2)
	for _, m := range f.nodes {
		m.drop(t, "udp dport 7445")
	}
	commit := f.commit(t, "encrypt", map[string]string{"mainstay.yaml": encryptedCluster})
	const want = "no WireGuard handshake between nodes n1 and n2: open UDP port 7445 on n1 or UDP port 7445 on n2"
	_, err := f.try("wait", "--commit", commit, "--timeout", patience.String())
	if err == nil || !strings.Contains(strings.Join(strings.Fields(err.Error()), " "), want) {
		t.Errorf("wait returns %v, want %q", err, want)
	}
	f.awaitWeb(t)
	for _, m := range f.nodes {
		m.stopDropping(t)
	}
	f.awaitEncryption(t, true)
	f.awaitWeb(t)
}
