//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// HAProxy is in front of three nodes. Only the client's own address is allowed, so each request that succeeds proves
// that the address has arrived. One node is drained, another is shut down, and both then lose their network.
func TestIngressBehindHAProxyFailsNoRequest(t *testing.T) {
	t.Parallel()
	const host = "web.example.com"
	f := prepareServer(t, defaultSettings())
	balancer := f.newHostCluster(t, f.network.BareHost(t))
	f.startServer(t)
	n1, n2, n3 := f.addNode(t), f.addNode(t), f.addNode(t)
	allowList := fmt.Sprintf("kind: Ingress\nmetadata: {name: web, annotations: {%s: %s/32}}",
		"nginx.ingress.kubernetes.io/whitelist-source-range", f.network.Gateway())
	f.deploy(t, map[string]string{
		"mainstay.yaml": aCluster + fmt.Sprintf("spec: {router: {trustedProxies: [%s/32]}}\n", balancer.host.IP),
		"web.yaml":      deployment("web", "hello:1.0", 3),
		"outside.yaml":  strings.Replace(ingressFor("web", host), "kind: Ingress\nmetadata: {name: web}", allowList, 1),
	})
	for _, n := range []*fleetNode{n1, n2, n3} {
		n.startLoad(t, host).stop() // waits until the node serves the host
	}
	balancer.startHAProxy(t, f.nodes)
	client := balancer.startLoad(t, host)

	t.Log("n2 is drained")
	const drained = "{apiVersion: v1, kind: Node, metadata: {name: n2}, " +
		"spec: {unschedulable: true, taints: [{key: repair, effect: NoExecute}]}}"
	f.converge(t, f.commit(t, "drain n2", map[string]string{"n2.yaml": drained}))
	eventually(t, "HAProxy no longer uses n2", func() error {
		if log, _ := os.ReadFile(balancer.logPath()); !strings.Contains(string(log), "nodes/n2 is DOWN") {
			return errors.New(string(log))
		}
		return nil
	})
	f.awaitResponses(t, client)
	f.unplug(t, n2)

	t.Log("n3 is shut down")
	n3.stop(t)
	n3.env = append(n3.env, "PATH="+stoppingSystemd(t)+":"+os.Getenv("PATH"))
	f.startAgent(t, n3)
	f.awaitHeartbeats(t, n3)
	f.awaitDNS(t, n3)
	n3.stop(t)
	f.unplug(t, n3)
	f.awaitResponses(t, client)
	client.check(t)
}

// stoppingSystemd returns a directory with a systemctl that says that the host is shutting down.
func stoppingSystemd(t *testing.T) string {
	dir := t.TempDir()
	check(t, os.WriteFile(filepath.Join(dir, "systemctl"), []byte("#!/bin/sh\necho stopping\n"), 0o755))
	return dir
}

// startHAProxy passes port 443 on to the nodes, with the PROXY protocol. It retries nothing.
func (c *cluster) startHAProxy(t *testing.T, nodes []*fleetNode) {
	config := `global
  log stdout format raw daemon notice
defaults
  log global
  mode tcp
  retries 0
  timeout connect 1m
  timeout check 1m
  timeout client 1m
  timeout server 1m
listen nodes
  bind :443
  option httpchk GET /.well-known/mainstay/ready
  default-server send-proxy-v2 check check-ssl check-send-proxy verify none inter 2s
`
	for _, n := range nodes {
		config += fmt.Sprintf("  server %s %s:443\n", n.name, n.host.IP)
	}
	path := filepath.Join(c.host.Dir, "haproxy.cfg")
	check(t, os.WriteFile(path, []byte(config), 0o644))
	c.bin = "haproxy"
	c.launch(t, "-db", "-f", path)
	t.Cleanup(func() { c.stop(t) })
}
