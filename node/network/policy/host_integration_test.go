//go:build integration

package policy

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netns"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/netpolicy/suite"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

func TestMain(m *testing.M) { testhost.Main(m) }

var (
	gateway     = netip.MustParseAddr("10.244.7.1")
	servedPorts = []int{80, 81}
)

// hangTimeout is how long to wait for packets that must arrive. Nothing waits for those that must not.
const hangTimeout = 2 * time.Minute

func run(t testing.TB, command string) {
	t.Helper()
	args := strings.Fields(command)
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
}

// host routes between network namespaces that act as Pods. Each has one address and only a route to the host.
type host struct {
	namespaces map[string]netns.NsHandle // by address; the host's own has the gateway's address
	tcp        map[netip.AddrPort]int    // listening sockets
	udp        map[netip.AddrPort]int
}

// newHost creates a namespace for every Pod of the suite. Each listens at the suite's ports by TCP and UDP, and the
// host also at port 53.
func newHost(t *testing.T) *host {
	t.Helper()
	h := &host{
		namespaces: map[string]netns.NsHandle{},
		tcp:        map[netip.AddrPort]int{},
		udp:        map[netip.AddrPort]int{},
	}
	own, err := netns.Get()
	check(t, err)
	t.Cleanup(func() { own.Close() })
	check(t, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0))
	run(t, "ip addr add "+gateway.String()+"/32 dev lo")
	t.Cleanup(func() { run(t, "ip addr del "+gateway.String()+"/32 dev lo") })
	h.namespaces[gateway.String()] = own
	h.serve(t, gateway, append(servedPorts, 53))
	for i, pod := range suite.Cases()[0].Pods {
		h.plug(t, fmt.Sprintf("np%d", i), netip.MustParseAddr(pod.Status.PodIP))
	}
	return h
}

func (h *host) plug(t *testing.T, link string, address netip.Addr) {
	t.Helper()
	process := exec.Command("sleep", "infinity")
	process.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	check(t, process.Start())
	t.Cleanup(func() {
		process.Process.Kill()
		process.Wait()
	})
	ns, err := netns.GetFromPid(process.Process.Pid)
	check(t, err)
	t.Cleanup(func() { ns.Close() })
	h.namespaces[address.String()] = ns
	run(t, fmt.Sprintf("ip link add %s type veth peer name eth0 netns %d", link, process.Process.Pid))
	run(t, "ip link set "+link+" up")
	t.Cleanup(func() { exec.Command("ip", "link", "del", link).Run() })
	run(t, "ip route add "+address.String()+" dev "+link+" src "+gateway.String())
	inside := fmt.Sprintf("nsenter --net=/proc/%d/ns/net ip ", process.Process.Pid)
	for _, command := range []string{
		"link set lo up", "addr add " + address.String() + "/32 dev eth0", "link set eth0 up",
		"route add " + gateway.String() + " dev eth0", "route add default via " + gateway.String(),
	} {
		run(t, inside+command)
	}
	h.serve(t, address, servedPorts)
}

func (h *host) serve(t *testing.T, address netip.Addr, ports []int) {
	t.Helper()
	h.in(t, address.String(), func() {
		for _, port := range ports {
			at := netip.AddrPortFrom(address, uint16(port))
			h.tcp[at] = socket(t, syscall.SOCK_STREAM)
			h.udp[at] = socket(t, syscall.SOCK_DGRAM)
			for _, fd := range []int{h.tcp[at], h.udp[at]} {
				// An earlier test has used the same address.
				check(t, syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1))
				check(t, syscall.Bind(fd, sockaddr(at)))
			}
			check(t, syscall.Listen(h.tcp[at], 1024))
		}
	})
}

// in runs fn in a Pod's network namespace. Sockets that fn opens stay in it.
func (h *host) in(t *testing.T, pod string, fn func()) {
	t.Helper()
	testhost.InNetNS(t, h.namespaces[pod], fn)
}

// socket opens a non-blocking socket and closes it at the end of the test.
func socket(t *testing.T, kind int) int {
	t.Helper()
	fd, err := syscall.Socket(syscall.AF_INET, kind|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
	check(t, err)
	t.Cleanup(func() { syscall.Close(fd) })
	return fd
}

func sockaddr(a netip.AddrPort) *syscall.SockaddrInet4 {
	return &syscall.SockaddrInet4{Addr: a.Addr().As4(), Port: int(a.Port())}
}

// sentPacket is a packet that was sent: a datagram, or the first one of a TCP connection.
type sentPacket struct {
	protocol corev1.Protocol
	from     string
	to       netip.AddrPort
	fd       int
}

// send sends the packet before it returns.
func (h *host) send(t *testing.T, protocol corev1.Protocol, from string, to netip.AddrPort) *sentPacket {
	t.Helper()
	kind := syscall.SOCK_STREAM
	if protocol == corev1.ProtocolUDP {
		kind = syscall.SOCK_DGRAM
	}
	out := &sentPacket{protocol: protocol, from: from, to: to}
	source := netip.AddrPortFrom(netip.MustParseAddr(from), unusedPort(from))
	h.in(t, from, func() {
		out.fd = socket(t, kind)
		check(t, syscall.Bind(out.fd, sockaddr(source)))
		if err := syscall.Connect(out.fd, sockaddr(to)); err != nil && err != syscall.EINPROGRESS {
			check(t, err)
		}
		if kind == syscall.SOCK_DGRAM {
			_, err := syscall.Write(out.fd, []byte("x"))
			check(t, err)
		}
	})
	return out
}

// lastPorts holds the newest source port of each address, for all tests of this process.
var lastPorts = map[string]uint16{}

// unusedPort returns a port from which no recent packet of an address came. The kernel tracks connections for minutes.
// It would treat a new connection between the same ports as part of the old one, which policies let through.
func unusedPort(address string) uint16 {
	const first = 10_000
	const last = 60_000
	if port := lastPorts[address]; port < first || port >= last {
		lastPorts[address] = first
	}
	lastPorts[address]++
	return lastPorts[address]
}

// arrived reports whether a packet has arrived. It records received datagrams in got, by their source.
func (h *host) arrived(t *testing.T, p *sentPacket, got map[netip.AddrPort]bool) bool {
	t.Helper()
	if p.protocol == corev1.ProtocolTCP {
		_, err := syscall.Getpeername(p.fd)
		return err == nil
	}
	own, err := syscall.Getsockname(p.fd)
	check(t, err)
	h.collect(h.udp[p.to], got)
	from := own.(*syscall.SockaddrInet4)
	return got[netip.AddrPortFrom(netip.AddrFrom4(from.Addr), uint16(from.Port))]
}

func (h *host) collect(fd int, got map[netip.AddrPort]bool) {
	for buf := make([]byte, 1); ; {
		_, from, err := syscall.Recvfrom(fd, buf, 0)
		if err != nil {
			return
		}
		a := from.(*syscall.SockaddrInet4)
		got[netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port))] = true
	}
}

// assertProbes fails the test unless all wanted probes arrive and no unwanted one does. It sends the unwanted probes
// first, so they have had time to arrive once the wanted ones have.
func (h *host) assertProbes(t *testing.T, wanted, unwanted []suite.Probe) {
	t.Helper()
	var passing, failing []*sentPacket
	for _, p := range unwanted {
		failing = append(failing, h.send(t, p.Protocol, p.From.Status.PodIP, target(p)))
	}
	for _, p := range wanted {
		passing = append(passing, h.send(t, p.Protocol, p.From.Status.PodIP, target(p)))
	}
	got := map[netip.AddrPort]bool{}
	for i, p := range passing {
		h.waitForPacket(t, p, got, wanted[i].String())
	}
	for i, p := range failing {
		if h.arrived(t, p, got) {
			t.Errorf("%s got through", unwanted[i])
		}
	}
	h.drain(t)
}

// drain accepts and closes unused connections, so that the listeners' queues never fill up.
func (h *host) drain(t *testing.T) {
	t.Helper()
	for _, listener := range h.tcp {
		for {
			fd, _, err := syscall.Accept4(listener, syscall.SOCK_CLOEXEC)
			if err != nil {
				break
			}
			check(t, syscall.Close(fd))
		}
	}
}

func (h *host) waitForPacket(t *testing.T, p *sentPacket, got map[netip.AddrPort]bool, what string) {
	t.Helper()
	for end := time.Now().Add(hangTimeout); !h.arrived(t, p, got); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%s does not get through", what)
		}
	}
}

func target(p suite.Probe) netip.AddrPort {
	return netip.AddrPortFrom(netip.MustParseAddr(p.To.Status.PodIP), uint16(p.Port))
}

// accept returns the next connection to an address.
func (h *host) accept(t *testing.T, at netip.AddrPort) int {
	t.Helper()
	const flags = syscall.SOCK_NONBLOCK | syscall.SOCK_CLOEXEC
	fd, _, err := syscall.Accept4(h.tcp[at], flags)
	for end := time.Now().Add(hangTimeout); err == syscall.EAGAIN && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
		fd, _, err = syscall.Accept4(h.tcp[at], flags)
	}
	check(t, err)
	t.Cleanup(func() { syscall.Close(fd) })
	return fd
}

// exchange sends a byte over a connection.
func (h *host) exchange(t *testing.T, from, to int) {
	t.Helper()
	_, err := syscall.Write(from, []byte("x"))
	check(t, err)
	buf := make([]byte, 1)
	for end := time.Now().Add(hangTimeout); ; time.Sleep(time.Millisecond) {
		if n, _ := syscall.Read(to, buf); n == 1 {
			return
		}
		if time.Now().After(end) {
			t.Fatal("an existing connection does not work any more")
		}
	}
}

// flood sends datagrams until done, and counts them in sent. Each comes from another port, so that none belongs to an
// existing connection.
func (h *host) flood(t *testing.T, from string, to netip.AddrPort, sent *atomic.Int64, done <-chan error) error {
	t.Helper()
	for ; ; sent.Add(1) {
		select {
		case err := <-done:
			return err
		default:
			h.sendDatagram(t, from, to)
		}
	}
}

// sendDatagram sends one datagram from a new port.
func (h *host) sendDatagram(t *testing.T, from string, to netip.AddrPort) {
	t.Helper()
	h.in(t, from, func() {
		fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC, 0)
		check(t, err)
		defer syscall.Close(fd)
		check(t, syscall.Sendto(fd, []byte("x"), 0, sockaddr(to)))
	})
}
