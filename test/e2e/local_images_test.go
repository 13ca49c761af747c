//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// localImageProject runs an image that exists only on the node.
func localImageProject(release string) map[string]string {
	const project = `services:
  app:
    image: myapp:1.0
    init: true
    command: sleep 1d
    restart: always
    labels: {life: app}
    environment: {RELEASE: %q}
`
	return map[string]string{"shop/compose.yaml": fmt.Sprintf(project, release)}
}

// buildLocalImage builds myapp:1.0. It has an empty VOLUME and a user, which the agent reads from the image.
func (c *cluster) buildLocalImage(t *testing.T, version string) {
	t.Helper()
	c.buildImage(t, "myapp:1.0", map[string]string{
		"Dockerfile": "FROM busybox:1\nCOPY version /\nVOLUME /data\n",
		"version":    version,
	})
}

func (c *cluster) awaitLocalImageVersion(t *testing.T, script, want string) {
	t.Helper()
	c.eventually(t, "the service runs version "+want, func() error {
		got, err := c.tryInService(t, "app", script+"; cat /version")
		if err == nil && got != want {
			err = fmt.Errorf("it runs version %q", got)
		}
		return err
	})
}

// P5: the owner builds a new image under the tag of a running service. containerd's image store then drops the old one.
func TestP5ServiceRestartsAfterItsImageIsGone(t *testing.T) {
	t.Parallel()
	c := newCluster(t, defaultSettings())
	c.host.BusyboxImage(t, "busybox:1")
	c.buildLocalImage(t, "one")
	c.up(t)
	c.converge(t, c.commit(t, "shop", localImageProject("1")))
	oldImage, err := c.docker(t, "image", "inspect", "--format", "{{.Id}}", "myapp:1.0")
	check(t, err)
	c.buildLocalImage(t, "two")
	// The engine without containerd's store refuses this, because the image is running.
	if _, err := c.docker(t, "image", "rm", "--force", oldImage); err != nil {
		t.Log(err)
	}

	c.stop(t) // an agent remembers the images that it has seen
	c.up(t)
	_, _ = c.tryInService(t, "app", "touch /dev/crashed; killall sleep") // the exit may kill the command
	c.awaitLocalImageVersion(t, "set -e; [ ! -e /dev/crashed ]", "one")

	sandbox, err := c.docker(t, "ps", "--quiet", "--filter", "name=ms_POD_app")
	check(t, err)
	_, err = c.docker(t, "rm", "--force", sandbox)
	check(t, err)
	c.eventually(t, "the service runs in a new sandbox", func() error {
		_, err := c.tryInService(t, "app", "ip link show eth0")
		return err
	})
	c.converge(t, c.commit(t, "update", localImageProject("2")))
	c.awaitLocalImageVersion(t, "true", "two")
}

// P6: a prune, or the owner, removes the tag of a running service.
func TestP6ServiceOutlivesTheTagOfItsImage(t *testing.T) {
	t.Parallel()
	c := newCluster(t, defaultSettings())
	c.host.BusyboxImage(t, "busybox:1")
	c.buildLocalImage(t, "one")
	docker := func(args ...string) {
		t.Helper()
		if out, err := c.docker(t, args...); err != nil {
			t.Fatalf("docker %v: %v\n%s", args, err, out)
		}
	}
	c.up(t)
	c.converge(t, c.commit(t, "shop", localImageProject("1")))
	if testhost.UsesCurrentEngine() { // an older one removes the tags of any container
		docker("tag", "myapp:1.0", "myapp:latest")
		docker("system", "prune", "--all", "--force")
		docker("image", "inspect", "myapp:1.0")
	}

	docker("tag", "myapp:1.0", "myapp:latest")
	docker("image", "rm", "myapp:1.0")
	c.eventually(t, "the node has noticed", func() error {
		if findLine(c.mainstay(t, "get", "nodes", "-o", "json"), "myapp:1.0") == nil {
			return errors.New("it still lists the tag")
		}
		return nil
	})
	before := c.containers(t)
	update := c.commit(t, "update", localImageProject("2"))
	c.awaitOutput(t, []string{c.bin, "get", "revisions", "-o", "json"}, "myapp:1.0 is not yet on node n1 (")
	if diff := cmp.Diff(before, c.containers(t)); diff != "" {
		t.Errorf("containers were touched:\n%s", diff)
	}

	docker("tag", "myapp:latest", "myapp:1.0")
	c.converge(t, update)
}
