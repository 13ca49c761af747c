package simulation

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const projectWithData = `services:
  site: {build: ., restart: always, expose: [80], volumes: ["data:/data"], x-mainstay: {host: blog.test}}
volumes: {data: {}}
`

// onRebuildWithoutBlog runs a test once a rebuild has started all projects but blog, which remove has made unusable.
// Afterwards, blog must run its head, in the containers and on the volume that it had before the rebuild.
func onRebuildWithoutBlog(t *testing.T, remove func(*followedApp), test func(c *teamCluster, blog *followedApp)) {
	onFollowingCluster(t, func(t *testing.T, c *teamCluster, blog, wiki *followedApp) {
		blog.files["compose.yaml"] = []byte(projectWithData)
		blog.push("add data")
		blog.awaitPhase(object.RevisionConverged)
		time.Sleep(time.Minute)
		pods, volume, network := c.podsIn("blog"), c.volumeIn("blog"), c.networkOf("blog")
		expectUnchanged := func() {
			t.Helper()
			if got := c.podsIn("blog"); got != pods || c.volumeIn("blog") != volume {
				t.Fatalf("the Pods or the volume of blog have changed:\n%s", c.cli("get pods,pv -A"))
			}
			if got := c.networkOf("blog"); !slices.Equal(got, network) || len(got) < 4 {
				t.Fatalf("the node has %q, want %q", got, network)
			}
		}
		remove(blog)
		c.rebuild()
		wiki.wantRunning(wiki.head.String())
		wiki.release("echo compiled")
		wiki.awaitPhase(object.RevisionConverged)
		c.release(noFault)
		c.awaitPhase(object.RevisionConverged)
		time.Sleep(10 * time.Minute)
		expectUnchanged()
		c.expectOutput("status", "Not converged", "blog is missing")
		c.expectOutput("health", "project blog is missing")

		test(c, blog)
		blog.awaitPhase(object.RevisionConverged)
		blog.wantRunning(blog.head.String())
		expectUnchanged()
		c.expectOutput("status", "✓ Converged", "from main of")
	})
}

// volumeIn returns the name of a namespace's volume, unless that is being deleted.
func (c *teamCluster) volumeIn(namespace string) string {
	for volume := range state.List[*corev1.PersistentVolume](c.view(), "") {
		if volume.Spec.ClaimRef.Namespace == namespace && !volumes.IsDeletionPending(volume) {
			return volume.Name
		}
	}
	return ""
}

// networkOf returns the Services, endpoints, policies and hosts of a namespace that the node has.
func (c *teamCluster) networkOf(namespace string) (found []string) {
	var saved nodeproto.NetworkResponse
	text, err := os.ReadFile(filepath.Join(c.nodes["n1"].dataDir, "routes.json"))
	must(c.t, errors.Join(err, json.Unmarshal(text, &saved)))
	network := nodeproto.NewNetwork()
	network.Merge(&saved)
	for key := range network.Services {
		if key.Namespace == namespace {
			found = append(found, "Service "+key.Name)
			for _, slice := range network.EndpointSlicesOf(key) {
				for _, e := range slice.Endpoints {
					found = append(found, "endpoint "+e.Addresses[0])
				}
			}
		}
	}
	for key := range network.Policies {
		if key.Namespace == namespace {
			found = append(found, "policy "+key.Name)
		}
	}
	for key, host := range network.Hosts {
		if len(host.Rules) > 0 && host.Rules[0].Origin.Namespace == namespace {
			found = append(found, "host "+key)
		}
	}
	slices.Sort(found)
	return found
}

func TestP3RebuildKeepsAProjectWhoseRepositoryIsUnreachable(t *testing.T) {
	remove := func(blog *followedApp) { must(blog.t, os.Rename(blog.dir, blog.dir+"-away")) }
	onRebuildWithoutBlog(t, remove, func(c *teamCluster, blog *followedApp) {
		c.expectOutput("status", "the repository cannot be read")
		must(blog.t, os.Rename(blog.dir+"-away", blog.dir))
	})
}

func TestP3RebuildKeepsAProjectWhoseHeadIsInvalid(t *testing.T) {
	remove := func(blog *followedApp) { blog.pushProject("build:", "biuld:") }
	onRebuildWithoutBlog(t, remove, func(c *teamCluster, blog *followedApp) {
		c.expectOutput("status", "was rejected", "biuld")
		blog.files["compose.yaml"] = []byte(projectWithData)
		blog.push("revert")
	})
}
