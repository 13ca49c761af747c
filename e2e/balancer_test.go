package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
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

// loadBalancers reaches a Service of type LoadBalancer on every node, and then at an address of its own, while the node
// that answers for it dies.
func (f *fleet) loadBalancers(t *testing.T) {
	f.converge(t, f.commit(t, "a LoadBalancer", map[string]string{"outside.yaml": outside}))
	var addresses []string
	for _, m := range f.nodes {
		addresses = append(addresses, m.host.IP.String())
		f.eventually(t, m.name+" answers on the Service's port", func() error { return asks(m.host.IP) })
	}
	f.eventually(t, "kubectl's column names the nodes", func() error { return f.isAt(strings.Join(addresses, ",")) })

	f.nodes[0].host.Run(t, "busybox", "wget", "-q", "-O-", "http://127.0.0.1"+nodePort+"/")

	busy := f.nodes[1]
	program := busy.host.Command(t.Context(), binary(t, "github.com/mainstay-cluster/mainstay/e2e/probe"), outsidePort)
	if err := program.Start(); err != nil {
		t.Fatal(err)
	}
	f.eventually(t, "the status says that a program uses the port", func() error {
		out, _ := f.try("status") // it fails as long as anything is not ready
		if want := "port 8088/TCP is used by probe on " + busy.name; !strings.Contains(out, want) {
			return errors.New(out)
		}
		return nil
	})
	if err := program.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = program.Wait()

	raw := f.network.Gateway().As4()
	raw[3] = 200
	own := netip.AddrFrom4(raw)
	settings := fmt.Sprintf("%sspec: {evictAfter: 5s, loadBalancer: {addresses: [%s]}}\n", aCluster, own)
	f.converge(t, f.commit(t, "addresses for LoadBalancers", map[string]string{"mainstay.yaml": settings}))
	f.eventually(t, "the Service has its address", func() error { return f.isAt(own.String()) })
	f.eventually(t, "its address answers", func() error { return asks(own) })
	f.takenOver(t, own)
}

// takenOver disconnects the node that answers for an address, and fails the test unless another node takes over before
// the server could have noticed.
func (f *fleet) takenOver(t *testing.T, address netip.Addr) {
	var owner *member
	for _, m := range f.nodes {
		if strings.Contains(m.host.Run(t, "ip", "-o", "-4", "address", "show"), " "+address.String()+"/32 ") {
			owner = m
		}
	}
	if owner == nil {
		t.Fatalf("no node has %s", address)
	}
	owner.host.Run(t, "ip", "link", "set", "eth0", "down")
	dead := time.Now()
	f.eventually(t, "another node answers", func() error { return asks(address) })
	took := time.Since(dead)
	t.Logf("another node answers for the address of %s after %s", owner.name, took)
	if took > notReadyAfter {
		t.Errorf("that is not before the server calls the node silent")
	}
	owner.host.Run(t, "ip", "link", "set", "eth0", "up")
	owner.host.Run(t, "ip", "route", "add", "default", "via", f.network.Gateway().String())
	f.awaitNode(t, owner.name, "Ready")
}

// asks sends a request to Service outside, on a new connection.
func asks(address netip.Addr) error {
	const soon = 300 * time.Millisecond // the test retries continuously, so a short timeout is enough
	client := http.Client{Timeout: soon, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get("http://" + address.String() + outsidePort + "/")
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// isAt returns an error unless kubectl's EXTERNAL-IP column shows the given addresses for Service outside.
func (f *fleet) isAt(addresses string) error {
	out, err := f.try("get", "service", "outside")
	if err == nil && !strings.Contains(out, " "+addresses+" ") {
		err = errors.New(out)
	}
	return err
}
