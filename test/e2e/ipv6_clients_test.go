//go:build integration

package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
)

// ipv6Site publishes the Pods of web in the ways that Service web does not, and has a Compose service with ports.
var ipv6Site = map[string]string{
	"outside.yaml": outside,
	"ingress.yaml": `apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}
`,
	"shop/compose.yaml": `services:
  app:
    image: hello:1.0
    ports: ["9001:8080", "0.0.0.0:9002:8080", "[::]:9003:8080", "[::1]:9004:8080"]
`,
}

func TestP17IPv6ClientsReachPortsOnlyWithTheSetting(t *testing.T) {
	t.Parallel()
	const routerPort, ipv4Port, ipv6Port, loopbackPort = 80, 9002, 9003, 9004
	published := []uint16{30080, 8088, 9001}
	f := newWeb(t, 1)
	node := f.nodes[0]
	f.network.GatewayIPv6(t)
	address := node.host.AddIPv6(t)
	f.converge(t, f.commit(t, "publish", ipv6Site))
	f.awaitPorts(t, node.host.IP, append(published, ipv4Port)...)
	f.awaitPorts(t, address, routerPort) // routers have always accepted IPv6 clients
	f.awaitRefusals(t, address, append(published, ipv6Port)...)

	f.converge(t, f.commit(t, "IPv6", map[string]string{"mainstay.yaml": aCluster + "spec: {network: {ipv6: true}}\n"}))
	f.awaitPorts(t, address, append(published, routerPort, ipv6Port)...)
	f.awaitPorts(t, node.host.IP, ipv4Port)
	node.awaitOutput(t, []string{"busybox", "wget", "-q", "-O-", fmt.Sprintf("http://[::1]:%d/", loopbackPort)}, "from")
	f.awaitRefusals(t, address, ipv4Port, loopbackPort)
	f.awaitRefusals(t, node.host.IP, ipv6Port, loopbackPort)
	node.checkRoutersOnlyBindPorts(t)

	conn, err := net.Dial("tcp", netip.AddrPortFrom(address, published[0]).String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := getOn(conn); err != nil { // the Pod would close a connection that sends no first request
		t.Fatal(err)
	}
	node.kill(t)
	f.awaitPorts(t, address, published...) // P5
	f.startAgent(t, node)
	f.awaitHeartbeats(t, node)
	if err := getOn(conn); err != nil {
		t.Errorf("a connection from before the agent's restart: %v", err)
	}

	f.converge(t, f.commit(t, "no IPv6", map[string]string{"mainstay.yaml": aCluster}))
	f.awaitRefusals(t, address, append(published, ipv6Port)...)
	f.awaitPorts(t, address, routerPort)
}

// awaitPorts waits until a Pod responds at each port of an address.
func (f *fleet) awaitPorts(t testing.TB, address netip.Addr, ports ...uint16) {
	t.Helper()
	for _, port := range ports {
		to := netip.AddrPortFrom(address, port)
		eventually(t, to.String()+" responds", func() error { return getAt(to) })
	}
}

// awaitRefusals waits until each port of an address is closed.
func (f *fleet) awaitRefusals(t testing.TB, address netip.Addr, ports ...uint16) {
	t.Helper()
	for _, port := range ports {
		to := netip.AddrPortFrom(address, port)
		eventually(t, to.String()+" is closed", func() error {
			if err := getAt(to); !errors.Is(err, syscall.ECONNREFUSED) {
				return fmt.Errorf("the request ended with %v", err)
			}
			return nil
		})
	}
}

func getAt(address netip.AddrPort) error {
	conn, err := net.DialTimeout("tcp", address.String(), time.Second)
	if err != nil {
		return err
	}
	defer conn.Close()
	return getOn(conn)
}

func getOn(conn net.Conn) error {
	_ = conn.SetDeadline(time.Now().Add(patience / 4))
	_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: web\r\n\r\n") // an error shows in the response
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

// checkRoutersOnlyBindPorts fails the test if a router has kept a capability other than NET_BIND_SERVICE.
func (m *fleetNode) checkRoutersOnlyBindPorts(t testing.TB) {
	t.Helper()
	var routers []struct{ ID string }
	filters := url.QueryEscape(`{"label":["mainstay.dev/router-relay"]}`)
	m.host.API(t, "GET", "/containers/json?filters="+filters, nil, &routers)
	if len(routers) != 1 {
		t.Fatalf("%d routers have a relay", len(routers))
	}
	var router struct{ State struct{ Pid int } }
	m.host.API(t, "GET", "/containers/"+routers[0].ID+"/json", nil, &router)
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", router.State.Pid))
	if !strings.Contains(string(status), "CapPrm:\t0000000000000400") {
		t.Errorf("the router's status: %s, %v", status, err)
	}
}
