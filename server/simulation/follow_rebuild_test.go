package simulation

import (
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state"
)

const projectWithData = `services:
  site: {build: ., restart: always, expose: [80], volumes: ["data:/data"], x-mainstay: {host: blog.test}}
  tool: {image: app:1, scale: 0, volumes: ["files:/files"]}
volumes: {data: {}, files: {}}
`

// onRebuildWithoutBlog runs a test once a rebuild has started all projects but blog, which remove has made unusable.
// Afterwards, blog must run its head, in the containers and on the volume that it had before the rebuild.
func onRebuildWithoutBlog(t *testing.T, remove func(*followedApp), test func(c *teamCluster, blog *followedApp)) {
	onFollowingCluster(t, func(t *testing.T, c *teamCluster, blog, wiki *followedApp) {
		c.edit("mainstay.yaml", "follow:", "keepVolumes: 2m, follow:")
		c.commit("keep volumes briefly")
		blog.files["compose.yaml"] = []byte(strings.Replace(projectWithData, "scale: 0", "restart: always", 1))
		blog.push("add data")
		blog.awaitPhase(object.RevisionConverged)
		blog.files["compose.yaml"] = []byte(projectWithData)
		blog.push("leave a volume unused")
		blog.awaitPhase(object.RevisionConverged)
		time.Sleep(time.Minute)
		pods, volume, network := c.podsIn("blog"), c.volumesIn("blog"), c.networkOf("blog")
		expectUnchanged := func() {
			t.Helper()
			if got := c.podsIn("blog"); got != pods || c.volumesIn("blog") != volume {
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
		expectNoTexts(t, "status", c.cli("status"), "released")
		plan, err := c.server.Load().Plan(t.Context(), apiserver.PlanRequest{Files: c.uploadWith(wiki)})
		if must(t, err); len(plan.(effect.Report).Problems) > 0 {
			t.Errorf("the plan has the problems %v", plan.(effect.Report).Problems)
		}

		test(c, blog)
		blog.awaitPhase(object.RevisionConverged)
		blog.wantRunning(blog.head.String())
		expectUnchanged()
		c.expectOutput("status", "✓ Converged", "from main of")
	})
}

// volumesIn returns the names of a namespace's volumes, except those that are being deleted.
func (c *teamCluster) volumesIn(namespace string) (names string) {
	for volume := range state.List[*corev1.PersistentVolume](c.view(), "") {
		if volume.Spec.ClaimRef.Namespace == namespace && !volumes.IsDeletionPending(volume) {
			names += volume.Name + " "
		}
	}
	return names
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

// uploadWith returns the files that `mainstay plan` sends, if it can read only one followed repository.
func (c *teamCluster) uploadWith(app *followedApp) map[string][]byte {
	files := maps.Clone(c.files)
	maps.DeleteFunc(files, func(_ string, content []byte) bool { return strings.HasPrefix(string(content), gitlink) })
	for name, content := range app.files {
		files[app.name+"/"+name] = content
	}
	return files
}
