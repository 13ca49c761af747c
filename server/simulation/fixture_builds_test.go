package simulation

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

const builtSettings = `apiVersion: mainstay.dev/v1alpha1
kind: Cluster
metadata: {name: lives}
spec: {rollbackOnFailure: %t}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: auditor}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: Group, name: auditors}]
`

// unbuiltWorkloads use no built image, but are in the same namespace.
const unbuiltWorkloads = `apiVersion: apps/v1
kind: Deployment
metadata: {name: cache}
spec:
  selector: {matchLabels: {app: cache}}
  template: {metadata: {labels: {app: cache}}, spec: {containers: [{name: app, image: "app:%d"}]}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: migrate}
spec: {template: {spec: {restartPolicy: Never, containers: [{name: job, image: "app:%[1]d"}]}}}
`

// builtCluster is a lifeCluster with three nodes, whose repository has source code.
type builtCluster struct {
	*lifeCluster
	git   *lifeRepo
	files map[string][]byte
}

// onBuiltCluster runs a test in virtual time, once the first commit has converged.
func onBuiltCluster(t *testing.T, rollsBack bool, test func(*testing.T, *builtCluster)) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := &builtCluster{git: newLifeRepo(t), files: map[string][]byte{}}
		c.lifeCluster = newLifeCluster(t, c.git.dir, nil)
		c.addHost("n3")
		for _, n := range c.nodes {
			n.engine.Behave(behaviourOf)
		}
		c.push(map[string]string{
			"mainstay.yaml":  fmt.Sprintf(builtSettings, rollsBack),
			"web.yaml":       servertest.BuiltWeb,
			"others.yaml":    fmt.Sprintf(unbuiltWorkloads, 1),
			"app/Dockerfile": servertest.Dockerfile("echo compiled"),
			"app/main.txt":   "1",
		})
		c.start()
		c.awaitPhase(object.RevisionConverged)
		time.Sleep(10 * time.Minute) // until it is no longer observed
		test(t, c)
	})
}

func (c *builtCluster) view() state.Reader { return c.server.Load().Store.View() }

func (c *builtCluster) push(changed map[string]string) {
	for name, content := range changed {
		c.files[name] = []byte(content)
	}
	c.git.commit(c.files, "change")
}

// await waits in virtual time.
func (c *builtCluster) await(what string, holds func() bool) {
	c.t.Helper()
	for deadline := time.Now().Add(time.Hour); !holds(); time.Sleep(250 * time.Millisecond) {
		if time.Now().After(deadline) {
			c.t.Fatalf("timed out: %s\nthe head is %+v\n%s", what, c.head().Status, c.describeBuilds())
		}
	}
}

func (c *builtCluster) describeBuilds() (text string) {
	for b := range state.List[*object.Build](c.view(), "") {
		text += fmt.Sprintf("%s (%s): %s\n", b.Name, b.Spec.Reason, builds.Describe(b))
	}
	return text
}

// head returns the revision of the newest commit, or an empty one.
func (c *builtCluster) head() *object.Revision {
	key := state.Key{Name: gitsync.RevisionName(c.git.head.String())}
	if revision, ok := state.Get[*object.Revision](c.view(), key); ok {
		return revision
	}
	return &object.Revision{}
}

// awaitPhase waits for the verdict on the newest commit.
func (c *builtCluster) awaitPhase(want string) {
	c.t.Helper()
	c.await("there is no verdict", func() bool {
		phase := c.head().Status.Phase
		return phase != "" && phase != object.RevisionActive
	})
	if status := c.head().Status; status.Phase != want {
		c.t.Fatalf("the commit is %s, want %s: %s %v", status.Phase, want, status.Message, status.Problems)
	}
}

func (c *builtCluster) awaitMessage(text string) {
	c.t.Helper()
	c.await("the message lacks "+text, func() bool { return strings.Contains(c.head().Status.Message, text) })
}

// build returns the Build of the declared image.
func (c *builtCluster) build() *object.Build {
	declared, _ := state.Get[*object.ImageBuild](c.view(), state.Key{Namespace: "default", Name: "web"})
	return builds.Of(c.view(), declared.Spec.Resolved.Image)[0]
}

// calls counts the calls of a method on all engines.
func (c *builtCluster) calls(method string) (n int) {
	for _, node := range c.nodes {
		isOther := func(call runtimetest.Call) bool { return call.Method != method }
		n += len(slices.DeleteFunc(node.engine.Calls(), isOther))
	}
	return n
}

func (c *builtCluster) expectBuilds(want int) {
	c.t.Helper()
	if got := c.calls("Build"); got != want {
		c.t.Errorf("the engines have run %d builds, want %d\n%s", got, want, c.describeBuilds())
	}
}

// expectUntouched returns a function that checks that no container has been started or stopped since.
func (c *builtCluster) expectUntouched() (check func()) {
	count := func() int { return c.calls("StartContainer") + c.calls("StopContainer") }
	before := count()
	return func() {
		c.t.Helper()
		if n := count() - before; n > 0 {
			c.t.Errorf("containers were started or stopped %d times", n)
		}
	}
}

// digestsOf returns the digest of an image on each engine that has it.
func (c *builtCluster) digestsOf(image string) (digests []string) {
	for _, name := range slices.Sorted(maps.Keys(c.nodes)) {
		images, err := c.nodes[name].engine.BuiltImages(context.Background())
		must(c.t, err)
		for _, built := range images {
			if built.Name == image {
				digests = append(digests, built.Digest)
			}
		}
	}
	return digests
}

// expectServing checks that web runs the declared image on all three nodes, with the same bytes.
func (c *builtCluster) expectServing() {
	c.t.Helper()
	b, nodes := c.build(), map[string]bool{}
	for pod := range state.List[*corev1.Pod](c.view(), "default") {
		if pod.Spec.Containers[0].Image == b.Spec.Image && pod.Status.Phase == corev1.PodRunning {
			nodes[pod.Spec.NodeName] = true
		}
	}
	digests := c.digestsOf(b.Spec.Image)
	if len(nodes) != 3 || !slices.Equal(digests, slices.Repeat([]string{b.Status.Digest}, 3)) {
		c.t.Errorf("the image runs on %v, with the digests %v, want %s on all nodes", nodes, digests, b.Status.Digest)
	}
}
