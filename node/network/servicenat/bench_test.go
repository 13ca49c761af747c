//go:build integration

package servicenat

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

const (
	manyServices  = 10_000
	manyEndpoints = 10 // of each Service
)

// addManyServices fills the network with Services.
func addManyServices(n *nodeproto.Network, services, endpoints int) {
	address := netip.MustParseAddr("10.96.1.0")
	pod := netip.MustParseAddr("10.200.0.1")
	for i := range services {
		svc := service(corev1.ProtocolTCP, func(spec *corev1.ServiceSpec) { spec.ClusterIP = address.String() })
		svc.ObjectMeta = metav1.ObjectMeta{Namespace: "crowd", Name: fmt.Sprint("s", i)}
		var list []discoveryv1.Endpoint
		for range endpoints {
			list = append(list, ep(pod.String(), onOtherNode))
			pod = pod.Next()
		}
		name := types.NamespacedName{Namespace: svc.Namespace, Name: svc.Name}
		n.Services[name] = svc
		n.Slices[name] = map[string]*discoveryv1.EndpointSlice{"a": sliceOf(svc, list...)}
		address = address.Next()
	}
}

// BenchmarkFromScratch programs 10 000 Services of 10 endpoints into an empty table.
func BenchmarkFromScratch(b *testing.B) {
	w := newLab(b)
	addManyServices(w.network, manyServices, manyEndpoints)
	var spent time.Duration
	for b.Loop() {
		b.StopTimer()
		w.in(w.node, func() { check(b, Cleanup(b.Context(), "test")) })
		before := cpuTime(b)
		b.StartTimer()
		w.applyChange(nodeproto.NetworkChange{Full: true})
		spent += cpuTime(b) - before
	}
	b.ReportMetric(spent.Seconds()/float64(b.N), "cpu-s")
}

// cpuTime returns the CPU time of this process and of the nft processes it ran. On a busy host, that is more telling
// than wall-clock time.
func cpuTime(b *testing.B) (sum time.Duration) {
	for _, who := range []int{unix.RUSAGE_SELF, unix.RUSAGE_CHILDREN} {
		var used unix.Rusage
		check(b, unix.Getrusage(who, &used))
		sum += time.Duration(used.Utime.Nano() + used.Stime.Nano())
	}
	return sum
}

// BenchmarkWholeAgain programs 10 000 Services into a table that already has them, as an agent does when it starts.
func BenchmarkWholeAgain(b *testing.B) {
	w := newLab(b)
	addManyServices(w.network, manyServices, manyEndpoints)
	w.applyChange(nodeproto.NetworkChange{Full: true})
	for b.Loop() {
		w.proxy = New(w.proxy.config)
		w.applyChange(nodeproto.NetworkChange{Full: true})
	}
}

// BenchmarkOneEndpoint changes one endpoint among 100 000.
func BenchmarkOneEndpoint(b *testing.B) {
	w := newLab(b)
	addManyServices(w.network, manyServices, manyEndpoints)
	w.applyChange(nodeproto.NetworkChange{Full: true})
	name := types.NamespacedName{Namespace: "crowd", Name: "s4711"}
	old := w.network.Slices[name]["a"]
	less := old.DeepCopy()
	less.Endpoints = less.Endpoints[:manyEndpoints-1]
	for b.Loop() {
		old, less = less, old
		w.network.Slices[name] = map[string]*discoveryv1.EndpointSlice{"a": old}
		w.applyChange(nodeproto.NetworkChange{Services: []types.NamespacedName{name}})
	}
}

// BenchmarkNothing checks that the table is still in place.
func BenchmarkNothing(b *testing.B) {
	w := newLab(b)
	addManyServices(w.network, manyServices, manyEndpoints)
	w.applyChange(nodeproto.NetworkChange{Full: true})
	for b.Loop() {
		w.applyChange(nodeproto.NetworkChange{})
	}
}

// BenchmarkConnections connects through one of 10 000 Services and directly, in turns, so that other load on the host
// affects both alike. Both ways pass the node, as between nodes. It reports medians, and the speed through the Service
// as a share of the direct speed.
func BenchmarkConnections(b *testing.B) {
	w := newLab(b)
	w.serve(w.two, "two")
	w.proxy.config.Pods = netip.MustParsePrefix(nodeIP + "/24") // so that the client counts as a Pod
	addManyServices(w.network, manyServices, manyEndpoints)
	w.network.Services[web] = service(corev1.ProtocolTCP, plain)
	w.network.Slices[web] = map[string]*discoveryv1.EndpointSlice{"a": sliceOf(w.network.Services[web], ep(twoIP))}
	w.applyChange(nodeproto.NetworkChange{Full: true})
	var direct, routed []time.Duration
	w.in(w.client, func() {
		for i := 0; b.Loop(); i++ {
			if i%2 == 0 {
				direct = append(direct, connect(b, twoIP+":8080"))
				routed = append(routed, connect(b, clusterIP+":80"))
				continue
			}
			routed = append(routed, connect(b, clusterIP+":80"))
			direct = append(direct, connect(b, twoIP+":8080"))
		}
	})
	b.ReportMetric(1/median(routed).Seconds(), "routed/s")
	b.ReportMetric(1/median(direct).Seconds(), "direct/s")
	b.ReportMetric(median(direct).Seconds()/median(routed).Seconds(), "share")
}

func median(times []time.Duration) time.Duration {
	slices.Sort(times)
	return times[len(times)/2]
}

func connect(b *testing.B, address string) time.Duration {
	start := time.Now()
	conn, err := net.DialTimeout("tcp4", address, timeout)
	took := time.Since(start)
	check(b, err)
	// Closing with a reset frees the port immediately.
	check(b, conn.(*net.TCPConn).SetLinger(0))
	check(b, conn.Close())
	return took
}
