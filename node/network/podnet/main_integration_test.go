//go:build integration

package podnet

import (
	"context"
	"io"
	"net"
	"net/netip"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

func TestMain(m *testing.M) { testhost.Main(m) }

var podRange = netip.MustParsePrefix("10.244.7.0/24")

const (
	// dialTimeout is how long to wait for a reply that must come, however busy the host is.
	dialTimeout = 2 * time.Minute
	// noReplyTimeout is how long to wait where no reply may come.
	noReplyTimeout = 2 * time.Second
)

// timeoutFor returns how long to wait for a wanted reply. "" means that none may come.
func timeoutFor(want string) time.Duration {
	if want == "" {
		return noReplyTimeout
	}
	return dialTimeout
}

// open returns a network and removes it at the end of the test.
func open(t testing.TB, cluster string) *Network {
	t.Helper()
	return openIn(t, cluster, podRange)
}

// openIn is like open with another range of Pods.
func openIn(t testing.TB, cluster string, pods netip.Prefix) *Network {
	t.Helper()
	n, err := Open(Config{Cluster: cluster, PodCIDR: pods, ClusterCIDR: netip.MustParsePrefix("10.244.0.0/16")})
	check(t, err)
	t.Cleanup(func() {
		check(t, n.Cleanup(context.Background()))
		n.Close()
	})
	check(t, n.Sync(t.Context(), nil))
	return n
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// sandbox is a process with a network namespace of its own.
type sandbox struct {
	ns      string
	process *exec.Cmd
}

func newSandbox(t testing.TB) sandbox {
	t.Helper()
	cmd := exec.Command("sleep", "infinity")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	check(t, cmd.Start())
	s := sandbox{ns: "/proc/" + strconv.Itoa(cmd.Process.Pid) + "/ns/net", process: cmd}
	t.Cleanup(s.kill)
	return s
}

func (s sandbox) kill() {
	s.process.Process.Kill()
	s.process.Wait()
}

func attachSandbox(t testing.TB, n *Network, key string, ports ...HostPort) (sandbox, netip.Addr) {
	t.Helper()
	s := newSandbox(t)
	address, err := n.Attach(t.Context(), Sandbox{Key: key, NetNS: s.ns, HostPorts: ports})
	check(t, err)
	return s, address
}

// in runs fn in a network namespace, or the host's own if ns is empty. Sockets that fn opens stay in it.
func in(t testing.TB, ns string, fn func()) {
	t.Helper()
	if ns == "" {
		fn()
		return
	}
	other, err := netns.GetFromPath(ns)
	check(t, err)
	defer other.Close()
	testhost.InNetNS(t, other, fn)
}

// serve replies to each connection with the client's address.
func serve(t testing.TB, ns, address string) {
	t.Helper()
	var listener net.Listener
	in(t, ns, func() {
		var err error
		listener, err = net.Listen("tcp", address)
		check(t, err)
	})
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			host, _, _ := net.SplitHostPort(conn.RemoteAddr().String())
			io.WriteString(conn, host)
			conn.Close()
		}
	}()
}

// sourceSeenBy returns the client's address as the server sees it, or "" if the server cannot be reached.
func sourceSeenBy(t testing.TB, ns, address string) (seen string) {
	t.Helper()
	return sourceSeenWithin(t, dialTimeout, ns, address)
}

func sourceSeenWithin(t testing.TB, patience time.Duration, ns, address string) (seen string) {
	t.Helper()
	in(t, ns, func() {
		conn, err := net.DialTimeout("tcp", address, patience)
		if err != nil {
			t.Logf("dial: %v", err)
			return
		}
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(patience))
		answer, err := io.ReadAll(conn)
		if err != nil {
			t.Logf("read: %v", err)
		}
		seen = string(answer)
	})
	return seen
}

func run(t testing.TB, command string) string {
	t.Helper()
	args := strings.Fields(command)
	out, err := exec.Command(args[0], args[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
	return string(out)
}
