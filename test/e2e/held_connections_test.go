//go:build integration

package e2e

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// heldProject has a service that stops first, because it writes to a volume. One proxy looks it up for each connection,
// and is replaced by the same commits. The other looks it up only once, as nginx does.
const heldProject = `x-proxy: &proxy
  image: orders:1
  restart: unless-stopped
  init: true
  depends_on: [web]
services:
  web:
    image: orders:1
    restart: unless-stopped
    environment: {RELEASE: "%[1]d", START_DELAY: 2s}
    ports: ["18080:8080"]
    volumes: [data:/tmp]
  resolves:
    <<: *proxy
    environment: {RELEASE: "%[1]d"}
    ports: ["18081:80"]
    command: nc -ll -p 80 -e nc web 8080
  keeps:
    <<: *proxy
    ports: ["18082:80"]
    command:
    - sh
    - -c
    - |
      until address=$$(nslookup -type=a web.shop.svc.cluster.local | awk '/^Address: [0-9.]*$$/ {print $$2}') &&
        [ -n "$$address" ]; do sleep 1; done
      exec nc -ll -p 80 -e nc $$address 8080
  deaf:
    image: orders:1
    restart: unless-stopped
    environment: {RELEASE: "%[1]d"}
    command: sleep 1d
    stop_grace_period: 1s
volumes: {data: {}}
`

func heldRelease(number int) map[string]string {
	site := fmt.Sprintf(slowSite, number, "2s")
	site, _, _ = strings.Cut(site, "---\napiVersion: networking.k8s.io")
	return map[string]string{
		"shop/compose.yaml": fmt.Sprintf(heldProject, number),
		"site.yaml":         strings.Replace(site, "spec:\n", "spec:\n  strategy: {type: Recreate}\n", 1),
	}
}

func TestP18ConnectionsWaitForTheSuccessor(t *testing.T) {
	t.Parallel()
	c := newCluster(t, defaultSettings())
	c.buildOrdersImage(t)
	c.up(t)
	c.converge(t, c.commit(t, "release 1", heldRelease(1)))
	host := c.host.IP.String()
	ofProject := map[string]string{"published port": ":18080", "name": ":18081", "kept address": ":18082"}
	all := map[string]*visitors{"node port": startVisitors(t, host+nodePort, visitInterval)}
	for way, port := range ofProject {
		all[way] = startVisitors(t, host+port, visitInterval)
	}

	commit := c.commit(t, "release 2", heldRelease(2))
	out := c.mainstay(t, "wait", "--commit", commit, "--timeout", patience.String())
	if strings.Count(out, "stop signal") != 1 || findLine(out, "container of deaf", "`init: true`") != nil {
		t.Errorf("wait must name only deaf for ignoring its stop signal:\n%s", out)
	}
	for way, v := range all {
		t.Run(way, func(t *testing.T) {
			v.awaitRelease(t, 2)
			v.checkNoFailure(t)
		})
	}

	id := c.mustDocker(t, "ps", "--quiet", "--filter", "name=shop-web-1")
	c.mustDocker(t, "exec", id, "sh", "-c", "echo 'The program cannot start with this file.' > /tmp/orders.db")
	c.mustDocker(t, "kill", id)
	for way, port := range ofProject {
		client := clientOf(host+port, false)
		client.Timeout = ingress.MaxHold - time.Second
		err := requestOnce(client, http.MethodGet, blogURL)
		if timeout, ok := err.(net.Error); err == nil || ok && timeout.Timeout() {
			t.Errorf("%s: the crashed service does not refuse a connection: %v", way, err)
		}
	}
}
