package testhost

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"testing"
)

const (
	prefix      = "mst" // prefix of every name that this package creates
	maxSites    = 200   // a site's number is the third byte of its addresses
	gatewayHost = 254   // the last byte of the test process's address in every network
)

// site is everything that one test owns on this machine. All its names derive from its number. A test claims a number
// by creating the directory for that number.
type site struct {
	number int
	name   string
	dir    string
}

// newSite takes the first free number, after removing the sites of test processes that have exited.
func newSite(t testing.TB) *site {
	t.Helper()
	require(t, map[string]string{
		"dockerd":  "docker.io",
		"nsenter":  "util-linux",
		"ip":       "iproute2",
		"iptables": "iptables",
	})
	requireEngine(t)
	defer lockSites(t)()
	sweep(t)
	for number := range maxSites {
		name := prefix + strconv.Itoa(number)
		s := &site{number: number, name: name, dir: filepath.Join(os.TempDir(), name)}
		switch err := os.Mkdir(s.dir, 0o755); {
		case errors.Is(err, os.ErrExist):
			continue
		case err != nil:
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := s.remove(); err != nil {
				t.Errorf("remove test site %s: %v", s.name, err)
			}
		})
		must(t, s.claim())
		return s
	}
	t.Fatalf("all %d test sites are in use: see %s", maxSites, filepath.Join(os.TempDir(), prefix+"*"))
	return nil
}

func (s *site) address(host int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, 99, byte(s.number), byte(host)})
}

func (s *site) netns(suffix any) string { return fmt.Sprintf("%s-%v", s.name, suffix) }

// switchBridge is the bridge that connects the ports of a switch.
const switchBridge = "br0"

// connect creates the switch and links the test process to it. The switch is a bridge in a namespace of its own, so
// that the machine's firewall rules never see its traffic.
func (s *site) connect(t testing.TB) {
	t.Helper()
	ns := s.netns("sw")
	run(t, "ip", "netns", "add", ns)
	run(t, "ip", "-n", ns, "link", "add", switchBridge, "type", "bridge")
	run(t, "ip", "-n", ns, "link", "set", switchBridge, "up")
	run(t, "ip", "link", "add", s.name, "type", "veth", "peer", "name", "up0", "netns", ns)
	run(t, "ip", "-n", ns, "link", "set", "up0", "master", switchBridge, "up")
	run(t, "ip", "addr", "add", s.address(gatewayHost).String()+"/24", "dev", s.name)
	run(t, "ip", "link", "set", s.name, "up")
}

// host creates a host and its directory. Its network namespace does not exist until attach creates it.
func (s *site) host(t testing.TB, number int) *Host {
	t.Helper()
	h := &Host{Name: s.netns(number), Dir: filepath.Join(s.dir, strconv.Itoa(number))}
	must(t, os.Mkdir(h.Dir, 0o755))
	h.NetNS = filepath.Join("/run/netns", h.Name)
	h.engine = &engine{bip: fmt.Sprintf("172.30.%d.1/24", number)}
	if len(h.Socket()) > maxSocketPath {
		t.Fatalf("the path %s is too long for a unix socket: set TMPDIR to a shorter one", h.Socket())
	}
	return h
}

// switchPort returns the name of the switch's link to a host.
func switchPort(host int) string { return "h" + strconv.Itoa(host) }

// attach creates the host's network namespace and links it to the switch.
func (s *site) attach(t testing.TB, h *Host, number int) {
	t.Helper()
	h.switchNS, h.port = s.netns("sw"), switchPort(number)
	run(t, "ip", "netns", "add", h.Name)
	run(t, "ip", "link", "add", h.port, "netns", h.switchNS, "type", "veth", "peer", "name", "eth0", "netns", h.Name)
	run(t, "ip", "-n", h.switchNS, "link", "set", h.port, "master", switchBridge, "up")
	run(t, "ip", "-n", h.Name, "addr", "add", h.IP.String()+"/24", "dev", "eth0")
	run(t, "ip", "-n", h.Name, "link", "set", "eth0", "up")
	run(t, "ip", "-n", h.Name, "link", "set", "lo", "up")
}

// maxSocketPath is the maximum length of a unix socket's path, without the terminating zero.
const maxSocketPath = 107
