//go:build integration

package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/vishvananda/netns"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// ipv6Policies restrict the egress of two Pods. The arguments are an allowed port, an excepted address, and its port.
const ipv6Policies = `---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: denied}
spec: {podSelector: {matchLabels: {app: denied}}, policyTypes: [Egress], egress: [{to: [{ipBlock: {cidr: 0.0.0.0/0}}]}]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: limited}
spec:
  podSelector: {matchLabels: {app: limited}}
  policyTypes: [Egress]
  egress:
  - to: [{ipBlock: {cidr: "fd99::/16", except: ["%[2]s/128"]}}]
    ports: [{port: %[1]d}, {port: %[3]d}]
`

// serveClientAddress responds with the client's address, outside the cluster.
func serveClientAddress(t *testing.T, address netip.Addr) netip.AddrPort {
	t.Helper()
	listener, err := net.Listen("tcp", netip.AddrPortFrom(address, 0).String())
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.RemoteAddr)
	})}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return listener.Addr().(*net.TCPAddr).AddrPort()
}

// awaitConnection waits until a shellPod's connection to an address has the wanted outcome.
func (f *fleet) awaitConnection(t *testing.T, pod string, to netip.AddrPort, want string) {
	t.Helper()
	eventually(t, fmt.Sprintf("%s gets %q from %s", pod, want, to), func() error {
		out, err := f.try(f.wget(pod, "http://"+to.String())[1:]...)
		if got := fmt.Sprint(out, err); !strings.Contains(got, want) {
			return fmt.Errorf("got %s", got)
		}
		return nil
	})
}

func TestPodsConnectToIPv6UnderTheirPolicies(t *testing.T) {
	t.Parallel()
	f := newServer(t, defaultSettings())
	outside := f.network.GatewayIPv6(t)
	allowed, otherPort := serveClientAddress(t, outside), serveClientAddress(t, outside)
	host := f.newHostCluster(t, f.network.BareHost(t))
	nodeIPv6 := host.host.AddIPv6(t)
	node := f.joinHost(t, host, "n1")
	var onHost netip.AddrPort
	ns, err := netns.GetFromPath(host.host.NetNS)
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()
	testhost.InNetNS(t, ns, func() { onHost = serveClientAddress(t, nodeIPv6) })
	const onNode = "nodeName: n1"
	f.deploy(t, map[string]string{
		"pods.yaml":     shellPod("free", onNode) + shellPod("denied", onNode) + shellPod("limited", onNode),
		"policies.yaml": fmt.Sprintf(ipv6Policies, allowed.Port(), nodeIPv6, onHost.Port()),
	})
	containers := node.containers(t)
	const noIPv6 = "can't connect"
	const dropped = "exit status 143" // by SIGTERM, after the timeout
	f.awaitConnection(t, "free", allowed, noIPv6)

	withIPv6 := map[string]string{"mainstay.yaml": aCluster + "spec: {network: {ipv6: true}}\n"}
	f.converge(t, f.commit(t, "IPv6", withIPv6))
	f.awaitConnection(t, "free", allowed, "["+nodeIPv6.String()+"]:")
	f.awaitConnection(t, "free", onHost, "[fd")
	f.awaitConnection(t, "limited", allowed, "["+nodeIPv6.String()+"]:")
	f.awaitConnection(t, "limited", otherPort, dropped)
	f.awaitConnection(t, "limited", onHost, dropped)

	node.host.Run(t, "nft", "flush", "ruleset")
	f.awaitConnection(t, "free", allowed, "["+nodeIPv6.String()+"]:")
	if out, err := f.try(f.wget("denied", "http://"+allowed.String())[1:]...); err == nil {
		t.Errorf("a Pod that may use only IPv4 got %q", out)
	}

	f.converge(t, f.commit(t, "no IPv6", defaultSettings()))
	f.awaitConnection(t, "free", allowed, noIPv6)
	checkUntouched(t, containers, node.containers(t))
}
