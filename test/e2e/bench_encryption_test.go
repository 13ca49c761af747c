//go:build integration

package e2e

import (
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// transferTime is how long one measurement of throughput takes.
const transferTime = 3 * time.Second

// BenchmarkEncryptedThroughput sends one TCP stream between Pods of two nodes, and in turns between the same hosts
// through a tunnel that is set up by hand with the same implementation. It reports the medians, and their ratio.
func BenchmarkEncryptedThroughput(b *testing.B) {
	f := newFleet(b, 2, map[string]string{"mainstay.yaml": encryptedCluster, "talkers.yaml": talkers(1) + talkers(2)})
	f.awaitEncryption(b, true)
	fromPod, fromHost := f.talkersOf(b, 1)
	toPod, toHost := f.talkersOf(b, 2)
	pods := f.open(b, talkPath{fromPod, toPod, toPod.address})
	byHand := f.open(b, talkPath{fromHost, toHost, f.connectByHand(b).String()})
	var ofPods, ofHand []float64
	for b.Loop() {
		for range 5 {
			ofPods = append(ofPods, throughput(b, pods))
			ofHand = append(ofHand, throughput(b, byHand))
		}
	}
	slices.Sort(ofPods)
	slices.Sort(ofHand)
	middle := len(ofPods) / 2
	b.ReportMetric(ofPods[middle], "Mbit/s")
	b.ReportMetric(ofHand[middle], "by-hand-Mbit/s")
	b.ReportMetric(ofPods[middle]/ofHand[middle], "x-by-hand")
	b.ReportMetric(0, "ns/op")
}

// throughput sends data for transferTime, and returns the megabits per second that have arrived.
func throughput(b *testing.B, c conversation) float64 {
	b.Helper()
	chunk := make([]byte, 1<<20)
	chunks := make(chan struct{}, 1<<16)
	start := time.Now()
	go func() {
		defer close(chunks)
		for time.Since(start) < transferTime {
			chunks <- struct{}{}
			c.client.Write(chunk) // the reader notices a failure
		}
	}()
	c.server.SetDeadline(start.Add(patience))
	buffer := make([]byte, len(chunk))
	bits := 0
	for range chunks {
		if _, err := io.ReadFull(c.server, buffer); err != nil {
			b.Fatal(err)
		}
		bits += 8 * len(buffer)
	}
	return float64(bits) / 1e6 / time.Since(start).Seconds()
}

// connectByHand sets up a tunnel between the first two nodes, and returns talkPort at its second end.
func (f *fleet) connectByHand(b *testing.B) netip.AddrPort {
	const port = 51820
	client, err := wgctrl.New()
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	keys := []wgtypes.Key{{8: 1}, {8: 2}}
	addresses := []string{"10.98.1.1", "10.98.1.2"}
	for i, m := range f.nodes {
		other := 1 - i
		err := client.ConfigureDevice(m.startWireGuard(b), wgtypes.Config{
			PrivateKey: &keys[i],
			ListenPort: new(port),
			Peers: []wgtypes.PeerConfig{{
				PublicKey:  keys[other].PublicKey(),
				Endpoint:   &net.UDPAddr{IP: f.nodes[other].host.IP.AsSlice(), Port: port},
				AllowedIPs: []net.IPNet{{IP: net.ParseIP(addresses[other]).To4(), Mask: net.CIDRMask(32, 32)}},
			}},
		})
		if err != nil {
			b.Fatal(err)
		}
		m.host.Run(b, "ip", "addr", "add", addresses[i]+"/24", "dev", m.name)
		m.host.Run(b, "ip", "link", "set", m.name, "up")
	}
	return netip.AddrPortFrom(netip.MustParseAddr(addresses[1]), talkPort)
}

// startWireGuard starts wireguard-go with a device that is named after the node. It returns its name for wgctrl.
func (m *fleetNode) startWireGuard(b *testing.B) (name string) {
	if strings.Contains(m.host.Run(b, "ip", "-details", "link"), " wireguard ") {
		b.Fatal("the nodes use the kernel's WireGuard, which this benchmark does not set up")
	}
	m.host.Run(b, "sh", "-c", `"$0" wireguard-go --device "$1" --dir "$2" &`, m.bin, m.name, m.host.Dir)
	sockets, _ := filepath.Glob("/var/run/wireguard/" + m.name + "-*.sock")
	if len(sockets) != 1 {
		b.Fatalf("sockets %v, want one", sockets)
	}
	b.Cleanup(func() { os.Remove(sockets[0]) })
	return strings.TrimSuffix(filepath.Base(sockets[0]), ".sock")
}
