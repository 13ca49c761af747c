//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// addressCluster runs one site behind an nginx that Compose runs, on a network without a configured subnet.
type addressCluster struct{ joiningCluster }

func (c addressCluster) push(t *testing.T, service, keys string) (commit string) {
	project := "services:\n  " + service + ":\n" + fmt.Sprintf(siteService, "blog") +
		"    networks: {proxy: {" + keys + "}}\n" + onProxyNetwork
	return c.commit(t, "blog", map[string]string{"blog/compose.yaml": project})
}

func (c addressCluster) awaitSite(t *testing.T) {
	t.Helper()
	eventually(t, "the site responds", func() error { return c.siteSays("blog.test", "blog") })
}

func (c addressCluster) startIdle(t *testing.T, name string) {
	c.mustDocker(t, "run", "--detach", "--name", name, "--network", "proxy", "busybox:1", "sleep", "1d")
}

// awaitWarning waits until health and an Event report a new address. Then it applies the remedy.
func (c addressCluster) awaitWarning(t *testing.T, service string) {
	t.Helper()
	eventually(t, "health says why", func() error {
		out, err := c.try("health")
		if err == nil {
			return errors.New("it is green")
		}
		return findLine(strings.Join(strings.Fields(out+err.Error()), " "), service+" has the new address", "edge")
	})
	c.awaitOutput(t, []string{c.bin, "get", "events", "-n", "blog"}, "AddressChanged")
	c.mustDocker(t, "exec", "edge", "nginx", "-s", "reload")
	c.awaitSite(t)
	eventually(t, "no Pod warns", func() error {
		out, err := c.try("get", "pods", "-A", "-o", "json")
		if strings.Contains(out, "AddressChanged") {
			return errors.New("one does")
		}
		return err
	})
}

// P15: nginx looks the name up once, so the site works only while the service has the same address.
func TestComposeServiceKeepsItsAddressOrSaysSo(t *testing.T) {
	t.Parallel()
	settings := map[string]string{"mainstay.yaml": aCluster + "spec: {holdDeletions: false}\n"}
	c := addressCluster{joiningCluster{newCluster(t, settings)}}
	c.host.BusyboxImage(t, "busybox:1")
	c.host.NginxImage(t, "nginx:debian")
	c.mustDocker(t, "network", "create", "proxy")
	c.startIdle(t, "first")
	c.up(t)
	c.converge(t, c.push(t, "web", "aliases: [pages]"))
	old := c.oldServer(t, edgeFiles(map[string]string{"blog.test": "pages"}))
	old.compose(t, "edge", "up", "--detach")
	c.awaitSite(t)
	c.mustDocker(t, "rm", "--force", "first") // from now on, the engine would choose a lower address

	mustRun(t, "it is removed while the agent is down", func(t *testing.T) {
		c.stop(t)
		c.mustDocker(t, "rm", "--force", c.ambassadors(t)[0])
		c.up(t)
		c.awaitSite(t)
	})
	mustRun(t, "it is restarted while the agent is down", func(t *testing.T) {
		c.stop(t)
		c.mustDocker(t, "restart", c.ambassadors(t)[0])
		c.up(t)
		c.awaitSite(t)
	})
	mustRun(t, "a commit adds an alias", func(t *testing.T) {
		c.converge(t, c.push(t, "web", "aliases: [pages, more]"))
		c.mustDocker(t, "run", "--rm", "--network", "proxy", "busybox:1", "wget", "-qO-", "more")
		c.awaitSite(t)
	})
	mustRun(t, "a commit renames the service", func(t *testing.T) {
		c.converge(t, c.push(t, "site", "aliases: [pages]"))
		c.awaitSite(t)
	})
	mustRun(t, "another container takes the address", func(t *testing.T) {
		c.stop(t)
		c.mustDocker(t, "rm", "--force", c.ambassadors(t)[0])
		c.startIdle(t, "second")
		c.startIdle(t, "third")
		c.up(t)
		c.awaitWarning(t, "blog/site")
	})
	mustRun(t, "Compose stops before the commit", func(t *testing.T) {
		c.converge(t, c.commit(t, "give back", map[string]string{"blog/compose.yaml": ""}))
		project := "services:\n  old:\n" + fmt.Sprintf(siteService, "blog") + "    networks: [proxy]\n" + onProxyNetwork
		old.write(t, map[string]string{"blog/compose.yaml": project})
		c.stop(t) // otherwise the agent may see the address, and keep it
		old.compose(t, "blog", "up", "--detach")
		old.compose(t, "blog", "stop")
		c.up(t)
		c.converge(t, c.push(t, "old", ""))
		c.awaitOutput(t, []string{c.bin, "get", "pods", "-n", "blog", "-o", "json"}, "has the new address")
	})
}

// The engine forgets the address of a removed container, but the agent has seen it.
func TestComposeServiceKeepsItsAddressAfterDown(t *testing.T) {
	t.Parallel()
	c := addressCluster{joiningCluster{newCluster(t, map[string]string{"mainstay.yaml": aCluster})}}
	c.host.BusyboxImage(t, "busybox:1")
	c.host.NginxImage(t, "nginx:debian")
	c.mustDocker(t, "network", "create", "proxy")
	c.startIdle(t, "first")
	project := "services:\n  web:\n" + fmt.Sprintf(siteService, "blog") + "    networks: [proxy]\n" + onProxyNetwork
	old := c.oldServer(t, edgeFiles(map[string]string{"blog.test": "web"}))
	old.write(t, map[string]string{"blog/compose.yaml": project})
	old.compose(t, "blog", "up", "--detach")
	old.compose(t, "edge", "up", "--detach")
	c.awaitSite(t)
	c.up(t)
	c.converge(t, c.commit(t, "another project", map[string]string{
		"wiki/compose.yaml": "services:\n  web:\n" + fmt.Sprintf(siteService, "wiki"),
	}))

	c.mustDocker(t, "rm", "--force", "first") // from now on, the engine would choose a lower address
	old.compose(t, "blog", "down")
	c.converge(t, c.push(t, "web", ""))
	c.awaitSite(t)
}
