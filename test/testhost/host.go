package testhost

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// Host is a Linux host with a Docker Engine. It is removed when the test ends. Its methods fail the given test on any
// error.
type Host struct {
	Name   string     // unique on the machine, e.g. mst3-1
	Dir    string     // holds the host's files and is removed with it; short enough for paths of unix sockets
	NetNS  string     // path of the network namespace
	IP     netip.Addr // reachable from the network's other hosts and from the test; 127.0.0.1 for Local
	engine *engine

	switchNS string // network namespace of the network's switch; empty for Local
	port     string // the host's link in switchNS; empty for Local
}

// New creates a host with a running engine on a new network.
func New(t testing.TB) *Host {
	t.Helper()
	return NewNetwork(t).Host(t)
}

// Network connects its hosts with each other and with the test process.
type Network struct {
	site  *site
	hosts int
}

// NewNetwork creates a network without hosts.
func NewNetwork(t testing.TB) *Network {
	t.Helper()
	s := newSite(t)
	s.connect(t)
	return &Network{site: s}
}

// Gateway returns the address of the test process on the network.
func (n *Network) Gateway() netip.Addr { return n.site.address(gatewayHost) }

// Host adds a host with a running engine. Not safe for concurrent use.
func (n *Network) Host(t testing.TB) *Host {
	t.Helper()
	h := n.BareHost(t)
	h.StartEngine(t)
	return h
}

// BareHost adds a host without starting its engine. Not safe for concurrent use.
func (n *Network) BareHost(t testing.TB) *Host {
	t.Helper()
	n.hosts++
	h := n.site.host(t, n.hosts)
	h.IP = n.site.address(n.hosts)
	n.site.attach(t, h, n.hosts)
	return h
}

// ownNetNS is the test process's own network namespace.
const ownNetNS = "/proc/self/ns/net"

// Local starts an engine in the test process's own network namespace. It needs Main: in the machine's own namespace the
// engine would overwrite the firewall rules of the user's engine.
func Local(t testing.TB) *Host {
	t.Helper()
	own, err := os.Readlink(ownNetNS)
	must(t, err)
	if outside := os.Getenv(outerNetNSEnv); outside == "" || own == outside {
		t.Fatal("testhost.Local needs its own network namespace: call testhost.Main from TestMain")
	}
	h := newSite(t).host(t, 1)
	h.IP = netip.MustParseAddr("127.0.0.1")
	h.NetNS = ownNetNS
	h.StartEngine(t)
	return h
}

// Command is like exec.CommandContext, but the program runs in the host's network namespace. The names docker
// and docker-compose mean the programs that belong to the host's engine.
func (h *Host) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "nsenter", append([]string{"--net=" + h.NetNS, resolveProgram(name)}, args...)...)
}

// Run runs a program on the host and returns its output. It fails the test if the program fails.
func (h *Host) Run(t testing.TB, name string, args ...string) string {
	t.Helper()
	out, err := h.Command(t.Context(), name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %s %v: %v\n%s", h.Name, name, args, err, out)
	}
	return string(out)
}

// Reach pings an address until it responds. One ping would not do: a link that has just come up may drop packets for up
// to a second.
func (h *Host) Reach(t testing.TB, address netip.Addr) {
	t.Helper()
	for deadline := time.Now().Add(waitTimeout); time.Now().Before(deadline); time.Sleep(pollInterval) {
		if h.Command(t.Context(), "busybox", "ping", "-c1", "-W2", address.String()).Run() == nil {
			return
		}
	}
	t.Fatalf("%s does not reach %s after %s", h.Name, address, waitTimeout)
}

// Socket returns the path of the engine's socket.
func (h *Host) Socket() string { return filepath.Join(h.Dir, "d.sock") }

// DockerHost returns the engine's address in the format of $DOCKER_HOST.
func (h *Host) DockerHost() string { return "unix://" + h.Socket() }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// require fails the test unless it runs as root and all programs are installed. programs maps each program to its
// Debian package.
func require(t testing.TB, programs map[string]string) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Fatal("this test creates network namespaces and runs a Docker Engine: run it as root")
	}
	for program, pkg := range programs {
		if _, err := exec.LookPath(program); err != nil {
			t.Fatalf("%s is missing: apt-get install %s", program, pkg)
		}
	}
}

// run runs a program on this machine, outside any host, and fails the test if the program fails.
func run(t testing.TB, name string, args ...string) {
	t.Helper()
	if err := tryRun(name, args...); err != nil {
		t.Fatal(err)
	}
}

func tryRun(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %v: %w\n%s", name, args, err, out)
	}
	return nil
}
