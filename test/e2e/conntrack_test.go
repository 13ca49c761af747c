//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// A node's conntrack table is full. No container may restart, Services must avoid the node, and its conditions must say
// why.
func TestConntrackFullRestartsNoContainer(t *testing.T) {
	t.Parallel()
	f := newShopWithFastReadiness(t, defaultSettings())
	m := f.nodes[1]
	probers := f.startProbers(t, f.nodes[0])
	f.converge(t, f.commit(t, "a Pod with a liveness probe", map[string]string{"vital.yaml": livePod(m.name)}))
	before := f.containersOn(t, f.nodes...)
	end := m.fillConntrack(t)
	defer end()
	f.awaitCondition(t, "node", m.name, "ConntrackPressure")
	awaitSteady(t, probers...)
	time.Sleep(failureThreshold * time.Second) // the fault lasts for more probes than a restart needs
	// A connection may still succeed just as the kernel removes many old ones.
	eventually(t, m.name+" refuses connections", func() error {
		conn, err := net.DialTimeout("tcp", m.host.IP.String()+":9015", time.Second)
		if err != nil {
			return nil
		}
		return errors.Join(errors.New("it accepts one"), conn.Close())
	})

	end()
	f.awaitReadyPods(t, f.shopPods()+1)
	if diff := cmp.Diff(before, f.containersOn(t, f.nodes...)); diff != "" {
		t.Errorf("containers were touched (-before +after):\n%s", diff)
	}
	f.converge(t, f.commit(t, "no Pod with a liveness probe", map[string]string{"vital.yaml": ""}))
	f.checkUndisturbed(t, probers, func() {})
}

// failureThreshold allows for a few liveness probes that time out on a busy machine.
const failureThreshold = 10

// livePod returns a Pod with a liveness probe that runs every second.
func livePod(node string) string {
	const readiness = "    readinessProbe:"
	liveness := fmt.Sprintf("    livenessProbe: {tcpSocket: {port: http}, periodSeconds: 1, failureThreshold: %d}\n",
		failureThreshold)
	return strings.Replace(probePod("vital", "nodeName: "+node, "9015", nil), readiness, liveness+readiness, 1)
}

const (
	fakeMark = 1 << 20 // marks the fake connections
	// assured is IPS_SEEN_REPLY, IPS_ASSURED and IPS_CONFIRMED. The kernel never drops such a connection to make room.
	assured = 1<<1 | 1<<2 | 1<<3
	// ctaMarkMask is CTA_MARK_MASK, which package nl lacks.
	ctaMarkMask = 21
)

// fillConntrack fills a host's connection tracking table with fake connections, and keeps it full until end is called.
// Every network namespace has its own table, but the maximum size is the same for all.
func (m *fleetNode) fillConntrack(t testing.TB) (end func()) {
	t.Helper()
	raw, err := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_max")
	if err != nil {
		t.Fatal(err)
	}
	most, err := strconv.Atoi(strings.TrimSpace(string(raw)))
	if err != nil {
		t.Fatal(err)
	}
	kernel := m.netfilter(t)
	for i := range most {
		kernel(nl.IPCTNL_MSG_CT_NEW, fakeConnection(i)...)
	}
	ended := make(chan struct{})
	var refill sync.WaitGroup
	refill.Go(func() {
		runtime.LockOSThread() // never unlocked, so that the thread ends and no other goroutine gets its priority
		if err := unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), -20); err != nil {
			t.Error(err) // without priority, the table would have free entries on a busy machine
		}
		for i := most; ; i++ {
			select {
			case <-ended:
				return
			case <-time.After(time.Millisecond): // refill what became free when a real connection ended
				kernel(nl.IPCTNL_MSG_CT_NEW, fakeConnection(i)...)
			}
		}
	})
	return sync.OnceFunc(func() {
		close(ended)
		refill.Wait()
		mark := nl.BEUint32Attr(fakeMark)
		kernel(nl.IPCTNL_MSG_CT_DELETE, nl.NewRtAttr(nl.CTA_MARK, mark), nl.NewRtAttr(ctaMarkMask, mark))
	})
}

// netfilter returns a function that tells the kernel to change a host's connection tracking table, and does not wait
// for the response.
func (m *fleetNode) netfilter(t testing.TB) func(message int, attributes ...*nl.RtAttr) {
	t.Helper()
	ns, err := netns.GetFromPath(m.host.NetNS)
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()
	socket, err := nl.GetNetlinkSocketAt(ns, netns.None(), unix.NETLINK_NETFILTER)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(socket.Close)
	return func(message int, attributes ...*nl.RtAttr) {
		request := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|message, unix.NLM_F_CREATE)
		request.AddData(&nl.Nfgenmsg{NfgenFamily: unix.AF_INET})
		for _, a := range attributes {
			request.AddData(a)
		}
		if err := socket.Send(request); err != nil {
			t.Error(err)
		}
	}
}

// fakeConnection returns the i-th fake connection, between addresses reserved for benchmarks.
func fakeConnection(i int) []*nl.RtAttr {
	from := []byte{198, 18, byte(i >> 8), byte(i)}
	to := []byte{198, 19, byte(i >> 24), byte(i >> 16)}
	return []*nl.RtAttr{
		tuple(nl.CTA_TUPLE_ORIG, from, to),
		tuple(nl.CTA_TUPLE_REPLY, to, from),
		nl.NewRtAttr(nl.CTA_STATUS, nl.BEUint32Attr(assured)),
		nl.NewRtAttr(nl.CTA_TIMEOUT, nl.BEUint32Attr(uint32(2*patience.Seconds()))),
		nl.NewRtAttr(nl.CTA_MARK, nl.BEUint32Attr(fakeMark)),
	}
}

// tuple describes one direction of a UDP connection.
func tuple(direction int, from, to []byte) *nl.RtAttr {
	const port = 9
	all := nl.NewRtAttr(unix.NLA_F_NESTED|direction, nil)
	addresses := all.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_IP, nil)
	addresses.AddRtAttr(nl.CTA_IP_V4_SRC, from)
	addresses.AddRtAttr(nl.CTA_IP_V4_DST, to)
	protocol := all.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_PROTO, nil)
	protocol.AddRtAttr(nl.CTA_PROTO_NUM, []byte{unix.IPPROTO_UDP})
	protocol.AddRtAttr(nl.CTA_PROTO_SRC_PORT, nl.BEUint16Attr(port))
	protocol.AddRtAttr(nl.CTA_PROTO_DST_PORT, nl.BEUint16Attr(port))
	return all
}
