//go:build integration

package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

func TestBuildWithoutDockersRulesNamesTheRemedy(t *testing.T) {
	t.Parallel()
	const remedy = "Docker's firewall rules are gone, as after `nft flush ruleset`, " +
		"so builds have no network: run `systemctl restart docker`"
	network := testhost.NewNetwork(t)
	c := newClusterOn(t, network.Host(t), map[string]string{"mainstay.yaml": rollsBack})
	c.host.BusyboxImage(t, "busybox:1")
	outside := &cluster{host: network.BareHost(t)} // it has no route to the engine's bridge
	files := outside.serveAt(t, outside.host.IP.String()+":80", func(http.ResponseWriter, *http.Request) {})
	release := func(number int) string {
		const dockerfile = "FROM busybox:1\nRUN timeout 5 wget -O /index.html %s/%d || exit 1\nCMD httpd -f\n"
		return c.commit(t, fmt.Sprint("release ", number), map[string]string{
			"app/compose.yaml": "services: {web: {build: ., init: true}}",
			"app/Dockerfile":   fmt.Sprintf(dockerfile, files.URL, number),
		})
	}
	c.up(t)
	c.converge(t, release(1))

	c.host.Run(t, "nft", "flush", "ruleset")
	commit := release(2)
	_, err := c.try("wait", "--commit", commit)
	if err == nil || !strings.Contains(err.Error(), remedy) || strings.Contains(err.Error(), "app/Dockerfile:2") {
		t.Errorf("want a failure that names the remedy and no line, got %v", err)
	}
	eventually(t, "health names the remedy for the node", func() error {
		out, _ := c.try("health") // the commit has failed
		return findLine(out, "on node", remedy)
	})

	c.host.StopEngine(t)
	c.host.StartEngine(t)
	c.converge(t, c.commit(t, "try again", map[string]string{"README.md": "The same inputs"}))
	eventually(t, "the finding is gone", func() error {
		out, err := c.try("health")
		if strings.Contains(out, remedy) {
			return fmt.Errorf("health says %s", out)
		}
		return err
	})
}
