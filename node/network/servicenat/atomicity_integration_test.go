//go:build integration

package servicenat

import (
	"net/netip"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

// A client that connects to a Service while an agent starts, or while endpoints come and go, must reach an endpoint by
// either the old or the new rules. Packets that were not translated are counted before any rule refuses them.
func TestSyncLeavesNoPacketUntranslated(t *testing.T) {
	sticky := func(spec *corev1.ServiceSpec) { spec.SessionAffinity = corev1.ServiceAffinityClientIP }
	restart := func(w *lab, _ int) {
		w.slowDownChains("translate")
		w.proxy = New(w.proxy.config)
		w.disableConntrackCleanup()
		w.applyChange(nodeproto.NetworkChange{Full: true})
	}
	for name, tc := range map[string]struct {
		times   int
		service func(*corev1.ServiceSpec)
		change  func(w *lab, i int)
	}{
		"an agent starts":                         {25, plain, restart},
		"an agent starts, clients keep endpoints": {25, sticky, restart},
		"an agent starts, and cannot change the table": {25, plain, func(w *lab, i int) {
			table := " ip " + w.proxy.name + " "
			w.nft("add chain" + table + "foreign; add map" + table + "foreign-map { type ipv4_addr : verdict; }; " +
				"add element" + table + "foreign-map { 192.0.2.99 : goto foreign }")
			restart(w, i)
			if w.proxy.name == strings.Fields(table)[1] {
				w.t.Error("the table was changed")
			}
		}},
		"endpoint churn": {500, plain, func(w *lab, i int) {
			if i == 0 {
				w.slowDownChains("translate", "spread-udp-pods-2")
			}
			w.apply(service(corev1.ProtocolUDP, plain), ep(oneIP))
			w.apply(service(corev1.ProtocolUDP, plain), ep(oneIP), ep(twoIP))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newLab(t)
			w.disableConntrackCleanup()
			w.apply(service(corev1.ProtocolUDP, tc.service), ep(oneIP), ep(twoIP))
			slipped := w.watchUntranslated()
			done := make(chan struct{})
			var sent atomic.Int64
			var sender sync.WaitGroup
			sender.Go(func() { w.flood(w.client, netip.MustParseAddrPort(clusterIP+":80"), &sent, done) })
			const minPackets = 2500
			changes := 0
			for ; (changes < tc.times || sent.Load() < minPackets) && !t.Failed(); changes++ {
				tc.change(w, changes)
			}
			close(done)
			sender.Wait()
			if bad := slipped(); bad > 0 {
				t.Errorf("%d of %d packets were not translated during %d changes", bad, sent.Load(), changes)
			}
		})
	}
}

// slowDownChains makes packets spend a long time in chains, so that many are on their way whenever the table changes.
func (w *lab) slowDownChains(chains ...string) {
	table := " ip " + w.proxy.name + " "
	commands := "add chain" + table + "detour\n"
	commands += strings.Repeat("add rule"+table+"detour meta mark 0x12345678 drop\n", 500)
	for _, chain := range chains {
		commands += strings.Repeat("insert rule"+table+chain+" jump detour\n", 10)
	}
	w.nft(commands)
}

// disableConntrackCleanup disables the search for stale conntrack entries: a flood makes so many that it would take
// most of the time.
func (w *lab) disableConntrackCleanup() {
	w.proxy.deleteConntrack = func(func(conntrackEntry) bool) (int, error) { return 0, nil }
}

// watchUntranslated counts the packets to the cluster address that have passed the translating chains unchanged.
func (w *lab) watchUntranslated() (count func() int) {
	w.t.Helper()
	w.nft("add table ip watch; add chain ip watch in { type filter hook prerouting priority dstnat + 5; }; " +
		"add rule ip watch in ip daddr " + clusterIP + " counter")
	return func() int {
		_, rest, _ := strings.Cut(w.nft("list chain ip watch in"), "counter packets ")
		digits, _, _ := strings.Cut(rest, " ")
		n, err := strconv.Atoi(digits)
		check(w.t, err)
		return n
	}
}

// nft runs nftables commands on the node.
func (w *lab) nft(commands string) string {
	w.t.Helper()
	var out []byte
	var err error
	w.in(w.node, func() {
		cmd := exec.Command("nft", "-f", "-")
		cmd.Stdin = strings.NewReader(commands)
		out, err = cmd.CombinedOutput()
	})
	if err != nil {
		w.t.Fatalf("%s: %v: %s", commands, err, out)
	}
	return string(out)
}

// flood sends datagrams until done is closed, and counts them in sent. Each comes from another port and so begins a
// connection.
func (w *lab) flood(from netns.NsHandle, to netip.AddrPort, sent *atomic.Int64, done <-chan struct{}) {
	w.in(w.node, func() {
		check(w.t, os.WriteFile("/proc/sys/net/netfilter/nf_conntrack_udp_timeout", []byte("1"), 0o644))
	})
	target := &unix.SockaddrInet4{Port: int(to.Port()), Addr: to.Addr().As4()}
	w.in(from, func() {
		for ; ; sent.Add(1) {
			select {
			case <-done:
				return
			default:
			}
			fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
			if err != nil {
				w.t.Error(err)
				return
			}
			if err := unix.Sendto(fd, []byte("x"), 0, target); err != nil {
				w.t.Error(err)
			}
			unix.Close(fd)
		}
	})
}
