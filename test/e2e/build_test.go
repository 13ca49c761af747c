//go:build integration

package e2e

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// An application goes through a change, a commit that changes no input, a failed build, a revert, and two rebuilds.
func TestPushedSourceIsBuiltAndServed(t *testing.T) {
	t.Parallel()
	const url, page = "http://app.localhost/site/", "app/site/index.html"
	files := map[string]string{"mainstay.yaml": rollsBack}
	for _, name := range []string{"app/compose.yaml", "app/Dockerfile", page} {
		content, err := os.ReadFile("testdata/built/" + name)
		check(t, err)
		files[name] = string(content)
	}
	c := newCluster(t, files)
	client := c.siteClient(t, "")
	c.up(t)
	c.converge(t, c.head(t))
	c.awaitPage(t, client, url, "200 <!doctype html>")
	first := c.builtImageIDs(t)

	c.write(t, map[string]string{page: "second"})
	plan, _ := c.try("plan", c.repo) // its exit code says that there are changes
	check(t, findLine(plan, "site/index.html"))
	c.converge(t, c.commit(t, "second", nil))
	c.awaitPage(t, client, url, "200 second")
	check(t, findLine(c.mainstay(t, "logs", "build/web", "-n", "app"), "COPY site /site"))

	before := c.containersWithoutRouter(t)
	c.converge(t, c.commit(t, "explain", map[string]string{"app/README.md": "P4: no build reads this"}))
	dockerfile := files["app/Dockerfile"] + `RUN ["/missing"]`
	broken := c.commit(t, "break", map[string]string{"app/Dockerfile": dockerfile})
	if _, err := c.try("wait", "--commit", broken); err == nil || !strings.Contains(err.Error(), "app/Dockerfile:4") {
		t.Errorf("want a failure at the Dockerfile's line, got %v", err)
	}
	checkUntouched(t, before, c.containers(t))

	both := c.builtImageIDs(t)
	c.converge(t, c.commit(t, "revert", files))
	c.awaitPage(t, client, url, "200 <!doctype html>")
	before = c.containersWithoutRouter(t)
	c.rebuild(t)
	checkUntouched(t, before, c.containers(t))
	if got := c.builtImageIDs(t); got != both || !strings.Contains(got, first) {
		t.Errorf("the revert and the rebuild have changed the images from\n%s\nto\n%s", both, got)
	}

	c.kill(t)
	for name, running := range c.containers(t) {
		if strings.HasSuffix(name, "-web-1") {
			c.mustDocker(t, "rm", "--force", running.ID)
		}
	}
	c.mustDocker(t, "container", "prune", "--force")
	c.mustDocker(t, append([]string{"rmi", "--force"}, strings.Fields(both)...)...)
	c.rebuild(t)
	c.awaitPage(t, client, url, "200 <!doctype html>")
	c.awaitOutput(t, []string{c.bin, "events", "-A"}, "ImageBuiltAgain")
}

// containersWithoutRouter omits the router. It is replaced a few seconds after its agent has been upgraded, or after it
// has lost its data directory.
func (c *cluster) containersWithoutRouter(t *testing.T) map[string]container {
	containers := c.containers(t)
	maps.DeleteFunc(containers, func(name string, _ container) bool { return strings.HasPrefix(name, "ms_router_") })
	return containers
}

// builtImageIDs returns the IDs of the images that the cluster has built, one on each line.
func (c *cluster) builtImageIDs(t *testing.T) string {
	ids := strings.Fields(c.mustDocker(t, "images", "--quiet", "build.mainstay.invalid/*"))
	return strings.Join(slices.Sorted(slices.Values(ids)), "\n")
}

// rebuild deletes all data of the server and the agent, and waits until the head has converged again.
func (c *cluster) rebuild(t *testing.T) {
	c.kill(t)
	c.removeData(t)
	c.up(t)
	c.converge(t, c.head(t))
}

func TestBuildGetsItsCommit(t *testing.T) {
	t.Parallel()
	c := newCluster(t, map[string]string{
		"mainstay.yaml":    rollsBack,
		"app/compose.yaml": "services: {web: {build: ., init: true, x-mainstay: {host: app.test, port: 8080}}}",
		"app/Dockerfile": "FROM busybox:1\nARG SOURCE_COMMIT\nRUN echo $SOURCE_COMMIT >/index.html\n" +
			`CMD ["httpd", "-f", "-p", "8080"]`,
	})
	c.host.BusyboxImage(t, "busybox:1")
	c.up(t)
	c.converge(t, c.head(t))
	c.awaitPage(t, c.siteClient(t, ""), "http://app.test/", "200 "+c.head(t))

	// An engine with userns-remap needs this. Starting one would add a user to the machine.
	router := strings.Fields(c.mustDocker(t, "ps", "--quiet", "--filter", "label=mainstay.dev/router"))[0]
	check(t, findLine(c.mustDocker(t, "inspect", "--format", "{{.HostConfig.UsernsMode}}", router), "host"))
}
