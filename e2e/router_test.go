package e2e

import (
	"errors"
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

// TestNoRequestFromOutsideFails sends requests to the HTTP routers of several nodes while Pods, agents, the server and
// nodes come and go.
func TestNoRequestFromOutsideFails(t *testing.T) {
	t.Parallel()
	const host = "web.example.com"
	f := newFleet(t, 2, map[string]string{
		"mainstay.yaml": aCluster,
		"web.yaml":      deployment("web", "hello:1.0", 3),
		"outside.yaml":  published("web", host),
	})
	n1, n2 := f.nodes[0], f.nodes[1]
	clients := []*asker{n1.ask(t, host), n2.ask(t, host)}

	t.Log("a node joins, and a rollout gives it a Pod")
	n3 := f.addNode(t)
	f.deploy(t, map[string]string{"web.yaml": deployment("web", "hello:2.0", 3)})
	clients = append(clients, n3.ask(t, host))

	t.Log("the server is killed, and an agent is upgraded meanwhile")
	f.kill(t)
	n1.kill(t)
	n1.upgrade(t)
	f.startAgent(t, n1)
	f.awaitDNS(t, n1)
	f.serve(t)
	n1.awaitSecondRouter(t)

	t.Log("a node is drained")
	f.converge(t, f.commit(t, "drain n2", map[string]string{"n2.yaml": drainedN2}))
	f.eventually(t, "only the router is left on n2", func() error {
		if left := n2.containers(t); len(left) != 1 {
			return fmt.Errorf("%v", left)
		}
		return nil
	})
	f.ready(t, 3)
	for _, client := range clients {
		client.check(t)
	}

	t.Log("a node dies") // A POST in flight to that node is lost, so this client uses GET.
	n3.webOn(t, "")
	reader := n1.askBy(t, http.MethodGet, host)
	f.awaitAnswers(t, reader)
	n3.host.Run(t, "ip", "link", "set", "eth0", "down")
	f.awaitAnswers(t, reader)
	reader.check(t)
}

// awaitAnswers waits for enough further responses that each of a few Pods has served some.
func (c *cluster) awaitAnswers(t testing.TB, a *asker) {
	t.Helper()
	want := a.answered.Load() + 100
	c.eventually(t, "requests are answered", func() error {
		if a.answered.Load() < want {
			return errors.New("too few are")
		}
		return nil
	})
}

// awaitSecondRouter waits until the HTTP router of an upgraded agent has replaced the first one.
func (c *cluster) awaitSecondRouter(t testing.TB) {
	t.Helper()
	c.eventually(t, "the new version's HTTP router is alone", func() error {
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
