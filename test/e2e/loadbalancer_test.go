//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	// outsidePort is the port of Service outside, a LoadBalancer in front of the Pods of web.
	outsidePort = ":8088"
	outside     = `apiVersion: v1
kind: Service
metadata: {name: outside}
spec:
  type: LoadBalancer
  selector: {app: web}
  ports: [{port: 8088, targetPort: http}]
`
)

func TestLoadBalancerListensOnEveryNode(t *testing.T) {
	t.Parallel()
	f := newWeb(t, 2)
	f.converge(t, f.commit(t, "a LoadBalancer", map[string]string{"outside.yaml": outside}))
	var addresses []string
	for _, m := range f.nodes {
		addresses = append(addresses, m.host.IP.String())
		eventually(t, m.name+" responds on the Service's port", func() error { return getOutside(m.host.IP) })
	}
	eventually(t, "EXTERNAL-IP lists the nodes", func() error {
		return f.hasExternalIPs(strings.Join(addresses, ","))
	})
	overLoopback := []string{"busybox", "wget", "-q", "-O-", "http://127.0.0.1" + nodePort + "/"}
	f.nodes[0].awaitOutput(t, overLoopback, "from web-")

	busy := f.nodes[1]
	probe := binary(t, "github.com/mainstay-cluster/mainstay/test/e2e/probe")
	listener := busy.host.Command(t.Context(), probe, outsidePort)
	if err := listener.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Wait() }) // it is killed with the test's context
	f.awaitStatus(t, `8088/TCP.{1,40}\bprobe\b.{1,40}`+busy.name)
}

// When the node that announces a LoadBalancer's address dies, another one takes over without the help of a server.
// BenchmarkLoadBalancerFailover measures how long that takes.
func TestLoadBalancerAddressFailsOver(t *testing.T) {
	t.Parallel()
	f := newWeb(t, 3)
	address := f.deployLoadBalancer(t)
	owner := f.ownerOf(t, address)
	f.kill(t)
	plugIn := f.unplug(t, owner)
	eventually(t, "another node responds", func() error { return getOutside(address) })
	f.startServer(t)
	plugIn()
	f.awaitHeartbeats(t, owner)
	t.Run("cleanup restores the host", owner.checkCleanup)
}

// deployLoadBalancer deploys Service outside, and then gives it an address of its own. It returns when all nodes know
// the address.
func (f *fleet) deployLoadBalancer(t testing.TB) netip.Addr {
	t.Helper()
	f.converge(t, f.commit(t, "a LoadBalancer", map[string]string{"outside.yaml": outside}))
	raw := f.network.Gateway().As4()
	raw[3] = 200
	address := netip.AddrFrom4(raw)
	settings := fmt.Sprintf("%sspec: {loadBalancer: {addresses: [%s]}}\n", aCluster, address)
	f.converge(t, f.commit(t, "addresses for LoadBalancers", map[string]string{"mainstay.yaml": settings}))
	eventually(t, "the Service has its address", func() error { return f.hasExternalIPs(address.String()) })
	eventually(t, "its address responds", func() error { return getOutside(address) })
	for _, m := range f.nodes {
		eventually(t, m.name+" forwards connections to the address", func() error {
			return findLine(m.host.Run(t, "nft", "list", "ruleset"), address.String())
		})
	}
	return address
}

// ownerOf waits until exactly one node has an address, and returns that node.
func (f *fleet) ownerOf(t testing.TB, address netip.Addr) *fleetNode {
	t.Helper()
	var owners []*fleetNode
	eventually(t, "one node has "+address.String(), func() error {
		owners = slices.DeleteFunc(slices.Clone(f.nodes), func(m *fleetNode) bool {
			return !strings.Contains(m.host.Run(t, "ip", "-o", "-4", "address", "show"), " "+address.String()+"/32 ")
		})
		if len(owners) != 1 {
			return fmt.Errorf("%d nodes have it", len(owners))
		}
		return nil
	})
	return owners[0]
}

// getOutside sends a request to Service outside, on a new connection. It gives up connecting soon, so callers retry.
func getOutside(address netip.Addr) error {
	dialer := net.Dialer{Timeout: 300 * time.Millisecond}
	transport := &http.Transport{DisableKeepAlives: true, DialContext: dialer.DialContext}
	client := http.Client{Timeout: patience / 4, Transport: transport}
	response, err := client.Get("http://" + address.String() + outsidePort + "/")
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// hasExternalIPs returns an error unless kubectl's EXTERNAL-IP column shows the given addresses for Service outside.
func (f *fleet) hasExternalIPs(addresses string) error {
	out, err := f.try("get", "service", "outside")
	if err == nil && !strings.Contains(out, " "+addresses+" ") {
		err = errors.New(out)
	}
	return err
}
