//go:build integration

package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// drainedN2 declares that all Pods must leave the second node.
const drainedN2 = `apiVersion: v1
kind: Node
metadata: {name: n2}
spec: {taints: [{key: maintenance, effect: NoExecute}]}
`

// TestIngressFailsNoRequest sends requests to the HTTP routers of several nodes while Pods, agents, the server and
// nodes come and go.
func TestIngressFailsNoRequest(t *testing.T) {
	t.Parallel()
	const host = "web.example.com"
	f := newFleet(t, 2, map[string]string{
		"mainstay.yaml": aCluster,
		"web.yaml":      deployment("web", "hello:1.0", 3),
		"outside.yaml":  ingressFor("web", host),
	})
	n1, n2 := f.nodes[0], f.nodes[1]
	clients := []*loadClient{n1.startLoad(t, host), n2.startLoad(t, host)}

	t.Log("a node joins, and a rollout gives it a Pod")
	n3 := f.addNode(t)
	f.deploy(t, map[string]string{"web.yaml": deployment("web", "hello:2.0", 3)})
	clients = append(clients, n3.startLoad(t, host))

	t.Log("the server is killed, and an agent is upgraded meanwhile")
	f.kill(t)
	n1.kill(t)
	n1.upgrade(t)
	f.startAgent(t, n1)
	f.awaitDNS(t, n1)
	f.startServer(t)
	n1.awaitSecondRouter(t)
	f.awaitNetworkSync(t) // or a router could keep sending requests to the drained Pods
	f.awaitReadyPods(t, 3)

	t.Log("a node is drained")
	f.converge(t, f.commit(t, "drain n2", map[string]string{"n2.yaml": drainedN2}))
	eventually(t, "only the router is left on n2", func() error {
		if left := n2.containers(t); len(left) != 1 {
			return fmt.Errorf("%v", left)
		}
		return nil
	})
	f.awaitReadyPods(t, 3)
	for _, client := range clients {
		client.check(t)
	}

	t.Log("a node dies") // A POST in flight to that node is lost, so this client uses GET.
	n3.webPod(t, "")
	reader := n1.startLoadWith(t, http.MethodGet, host)
	f.awaitResponses(t, reader)
	f.unplug(t, n3)
	f.awaitResponses(t, reader)
	reader.check(t)
}

// The router outlives the data directory, which held its socket.
func TestP15RouterFollowsCommitsAfterRebuild(t *testing.T) {
	t.Parallel()
	const host = "web.example.com"
	c := newCluster(t, map[string]string{
		"mainstay.yaml": aCluster,
		"web.yaml":      deployment("web", "hello:1.0", 1),
		"outside.yaml":  ingressFor("web", host),
	})
	c.up(t)
	c.converge(t, c.head(t))
	c.startLoad(t, host).stop()
	c.stop(t)
	c.loseAllButVolumes(t)
	c.up(t)
	c.converge(t, c.commit(t, "web 2.0", map[string]string{"web.yaml": deployment("web", "hello:2.0", 1)}))
	c.awaitResponses(t, c.startLoad(t, host))
}

// awaitResponses waits for enough further responses that each of a few Pods has served some.
func (c *cluster) awaitResponses(t testing.TB, a *loadClient) {
	t.Helper()
	want := a.succeeded.Load() + 100
	eventually(t, "requests succeed", func() error {
		if got := a.succeeded.Load(); got < want {
			return fmt.Errorf("%d have succeeded, want %d", got, want)
		}
		return nil
	})
}

// awaitSecondRouter waits until the HTTP router of an upgraded agent has replaced the first one.
func (c *cluster) awaitSecondRouter(t testing.TB) {
	t.Helper()
	eventually(t, "the new version's HTTP router is alone", func() error {
		var routers []string
		for name := range c.containers(t) {
			if strings.HasPrefix(name, "ms_router_") {
				routers = append(routers, name)
			}
		}
		if len(routers) != 1 || !strings.HasSuffix(routers[0], "_2") {
			return fmt.Errorf("%v", routers)
		}
		return nil
	})
}
