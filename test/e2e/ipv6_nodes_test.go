//go:build integration

package e2e

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// addIPv6Host adds a host that has only IPv6, with a default route.
func (f *fleet) addIPv6Host(t *testing.T) *cluster {
	t.Helper()
	c := f.newHostCluster(t, f.network.BareHost(t))
	c.host.UseOnlyIPv6(t)
	c.host.Run(t, "ip", "-6", "route", "add", "default", "via", f.network.GatewayIPv6(t).String())
	t.Cleanup(func() { c.stop(t) })
	return c
}

// startEngine starts a host's engine, with the usual images and busybox.
func startEngine(t *testing.T, host *testhost.Host) {
	t.Helper()
	host.StartEngine(t)
	loadImages(t, host)
	host.BusyboxImage(t, "busybox:1")
}

// newIPv6Fleet starts `mainstay up` and an agent on hosts that have only IPv6. No flag names their own addresses.
func newIPv6Fleet(t *testing.T) *fleet {
	t.Helper()
	f := &fleet{network: testhost.NewNetwork(t)}
	f.cluster = f.addIPv6Host(t)
	f.address = f.host.IP.String() // without brackets or port
	f.repo = filepath.Join(f.host.Dir, "repo")
	f.initRepository(t, defaultSettings())
	f.args = []string{"--listen", "0.0.0.0:7443"}
	startEngine(t, f.host)
	f.up(t)
	f.joinHost(t, f.addIPv6Host(t), "n2")
	return f
}

// joinHost makes a host a node.
func (f *fleet) joinHost(t *testing.T, c *cluster, name string) *fleetNode {
	t.Helper()
	startEngine(t, c.host)
	m := &fleetNode{cluster: c, name: name, before: readHostState(t, c.host)}
	t.Cleanup(func() { m.stop(t) })
	f.nodes = append(f.nodes, m)
	token := strings.TrimSpace(f.mainstay(t, "token", "create", "--role", "agent", "--once", "--data-dir", f.data))
	f.startAgent(t, m, "--token", token)
	return m
}

// shellPod returns a Pod with a shell. spec has more fields of its spec, on one line.
func shellPod(name, spec string) string {
	return fmt.Sprintf(`---
apiVersion: v1
kind: Pod
metadata: {name: %[1]s, labels: {app: %[1]s}}
spec: {%[2]s, terminationGracePeriodSeconds: 1, containers: [
  {name: app, image: "busybox:1", command: [sh, -c, "echo started; exec sleep 3600"]}]}
`, name, spec)
}

// wget returns the command that fetches a URL in a shellPod.
func (f *fleet) wget(pod, url string) []string {
	return []string{f.bin, "exec", pod, "--", "timeout", "3", "wget", "-qO-", url}
}

const (
	// hostNetworkPod serves a Service from the network of node n2.
	hostNetworkPod = `---
apiVersion: v1
kind: Pod
metadata: {name: on-host, labels: {app: on-host}}
spec:
  nodeName: n2
  hostNetwork: true
  containers:
  - name: app
    image: hello:1.0
    ports: [{name: http, containerPort: 8080}]
    readinessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 1}
`
	// apiClient tries the API all the time, and shows the results at port 9000.
	apiClient = `---
apiVersion: v1
kind: Pod
metadata: {name: api-client, labels: {app: api-client}}
spec:
  nodeName: n2
  containers:
  - name: app
    image: probe:1.0
    args: [":9000", "https://10.96.0.1/"]
    ports: [{name: http, containerPort: 9000}]
`
)

func TestClusterRunsOnIPv6OnlyHosts(t *testing.T) {
	t.Parallel()
	f := newIPv6Fleet(t)
	n2 := f.nodes[0].host.IP.String()
	web := strings.Replace(deployment("web", "hello:1.0", 1), "    spec:\n", "    spec:\n      nodeName: n2\n", 1)
	f.deploy(t, map[string]string{
		"web.yaml": web + ingressFor("web", "web.example.com"),
		"pods.yaml": shellPod("near", "nodeName: n1") + shellPod("far", "nodeName: n2") +
			hostNetworkPod + strings.Replace(service("on-host", "LoadBalancer", "", ""), "port: 80", "port: 81", 1) +
			apiClient + service("api-client", "ClusterIP", "", ""),
	})
	f.awaitOutput(t, []string{f.bin, "get", "nodes", "-o", "wide"}, "n1", f.host.IP.String())
	f.awaitOutput(t, []string{f.bin, "logs", "far"}, "started")
	f.awaitOutput(t, f.wget("near", "http://web"), "from web-")
	f.awaitOutput(t, f.wget("near", "http://on-host:81"), "version")
	f.awaitOutput(t, f.wget("far", "http://api-client"), "certificate signed by unknown authority")
	f.awaitOutput(t, []string{f.bin, "get", "pod", "on-host", "-o", "yaml"}, "hostIP", n2)
	f.awaitOutput(t, []string{f.bin, "get", "service", "on-host"}, n2)
	f.awaitOutput(t, []string{f.bin, "get", "ingress", "web", "-o", "yaml"}, "ip:", n2)
	if out, _ := f.try("health"); !strings.Contains(out, "spec.network.ipv6: true") {
		t.Errorf("health does not say that Pods reach nothing outside:\n%s", out)
	}

	ipv4 := f.newHostCluster(t, f.network.BareHost(t))
	ipv4.host.AddIPv6(t) // only to reach the server
	f.joinHost(t, ipv4, "n3")
	f.awaitOutput(t, []string{f.bin, "describe", "node", "n2"},
		"n3 at "+ipv4.host.IP.String(), "spec.network.encryption: wireguard")
	f.awaitOutput(t, f.wget("near", "http://web"), "from web-")
}

func TestServersRunOnIPv6OnlyHosts(t *testing.T) {
	t.Parallel()
	f := &fleet{network: testhost.NewNetwork(t)}
	f.cluster = f.addIPv6Host(t)
	f.address = netip.AddrPortFrom(f.host.IP, 7443).String()
	f.repo = filepath.Join(f.host.Dir, "repo")
	f.initRepository(t, defaultSettings())
	f.launch(t, "server", "--name", "s1", "--repo", f.repo, "--data-dir", f.data)
	f.awaitAPI(t)
	token := strings.TrimSpace(f.mainstay(t, "token", "create", "--role", "server", "--data-dir", f.data))
	var other *cluster
	for name, join := range map[string]string{"s2": f.address, "s3": "[" + f.host.IP.String() + "]"} {
		other = f.addIPv6Host(t)
		other.launch(t, "server", "--name", name, "--repo", f.repo, "--data-dir", other.data,
			"--join", join, "--token", token)
	}
	f.awaitVoters(t, 3)
	f.joinHost(t, f.addIPv6Host(t), "n2")
	f.deploy(t, map[string]string{
		"pods.yaml": shellPod("shell", "nodeName: n2") + apiClient + service("api-client", "ClusterIP", "", ""),
	})
	f.kill(t)
	other.converge(t, f.commit(t, "without the first server", nil))
	other.awaitOutput(t, f.wget("shell", "http://api-client"), "certificate signed by unknown authority")
}
