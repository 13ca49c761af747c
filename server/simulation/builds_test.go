package simulation

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/webui"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

func TestP4BuildRunsOnlyForNewInputs(t *testing.T) {
	onBuiltCluster(t, false, func(t *testing.T, c *builtCluster) {
		first := c.build().Spec.Image
		for version := 2; version <= 7; version++ {
			c.push(map[string]string{"app/main.txt": strconv.Itoa(version)})
			c.awaitPhase(object.RevisionConverged)
			c.expectServing()
		}
		c.expectBuilds(7)
		untouched := c.expectUntouched()
		c.push(map[string]string{"README.md": "hello", "app/notes.txt": "not copied"})
		c.awaitPhase(object.RevisionConverged)
		untouched()
		c.await("the oldest image stays on a node", func() bool { return len(c.digestsOf(first)) == 0 })

		c.push(map[string]string{"app/main.txt": "2"})
		c.awaitPhase(object.RevisionConverged)
		c.expectServing()
		c.expectBuilds(7)
	})
}

func TestP6ProjectWaitsForItsBuildBeyondTheProgressDeadline(t *testing.T) {
	onBuiltCluster(t, true, func(t *testing.T, c *builtCluster) {
		untouched := c.expectUntouched()
		c.push(map[string]string{
			"app/Dockerfile": servertest.Dockerfile("sleep 1800"),
			"others.yaml":    fmt.Sprintf(unbuiltWorkloads, 2),
		})
		c.awaitMessage("the build of image default/web runs on node " + c.build().Spec.Node + ": RUN sleep 1800")
		version := c.server.Load().Store.View().Version
		time.Sleep(29 * time.Minute)
		untouched()
		if writes := c.server.Load().Store.View().Version - version; writes > 200 {
			t.Errorf("a long step has caused %d writes", writes)
		}
		c.awaitPhase(object.RevisionConverged)
		c.expectServing()
	})
}

func TestP6ProjectWaitsForANodeThatCannotCopyItsImage(t *testing.T) {
	onBuiltCluster(t, false, func(t *testing.T, c *builtCluster) {
		// The first Pods may all be on the node that joined first, which needs no copy. This rollout spreads them.
		c.push(map[string]string{"app/main.txt": "spread"})
		c.awaitPhase(object.RevisionConverged)
		time.Sleep(10 * time.Minute) // until it is no longer observed
		for _, n := range c.nodes {
			n.engine.Intercept(func(_ context.Context, call runtimetest.Call) error {
				if call.Method == "ImportImage" {
					return errors.New("no space left on device")
				}
				return nil
			})
		}
		untouched := c.expectUntouched()
		c.push(map[string]string{"app/main.txt": "2", "others.yaml": fmt.Sprintf(unbuiltWorkloads, 2)})
		c.awaitPhase(object.RevisionFailed)
		untouched()
		servertest.ExpectTexts(t, "the message", c.head().Status.Message, "the build of image default/web",
			"no space left")
		servertest.ExpectTexts(t, "health", c.outages.Drain(), "cannot copy it")
	})
}

func TestP15FailedBuildFailsTheCommitAndLeavesOldPods(t *testing.T) {
	onBuiltCluster(t, false, func(t *testing.T, c *builtCluster) {
		untouched := c.expectUntouched()
		c.push(map[string]string{
			"app/Dockerfile": servertest.Dockerfile("echo undefined-symbol; exit 1"),
			"others.yaml":    fmt.Sprintf(unbuiltWorkloads, 2),
		})
		c.awaitPhase(object.RevisionFailed)
		time.Sleep(15 * time.Minute)
		untouched()
		c.expectBuilds(2)

		l := &life{t: t, cluster: c.lifeCluster, repo: c.git}
		kubeconfig := l.writeKubeconfig()
		const failure = "the build of image default/web failed: app/Dockerfile:3: "
		for line, texts := range map[string][]string{
			"wait --commit " + c.git.head.String(): {failure, "ends with:", "undefined-symbol\n"},
			"health":                               {"Degraded", failure, "mainstay logs build/"},
			"get builds":                           {"Failed", "Succeeded"},
			"describe build " + c.build().Name:     {failure, "COPY main.txt /", "End of Output"},
		} {
			_, text := servertest.RunCLI(t, kubeconfig, line)
			servertest.ExpectTexts(t, line, text, texts...)
		}
		page := l.signIn().call(http.MethodGet, webui.Prefix+"data/commit?hash="+c.git.head.String(), "")
		servertest.ExpectTexts(t, "the commit's page", page, failure, `"steps":["FROM scratch"`, `"output":`,
			"will be built because of app/Dockerfile")

		c.push(map[string]string{"README.md": "again"})
		c.awaitPhase(object.RevisionFailed)
		c.expectBuilds(3)
		c.push(map[string]string{"app/Dockerfile": servertest.Dockerfile("echo fixed")})
		c.awaitPhase(object.RevisionConverged)
		c.expectServing()
	})
}

func TestP16CommitAfterRollbackRetriesFailedBuild(t *testing.T) {
	onBuiltCluster(t, true, func(t *testing.T, c *builtCluster) {
		intercept := func(err error) {
			for _, n := range c.nodes {
				n.engine.Intercept(func(_ context.Context, call runtimetest.Call) error {
					if call.Method == "Build" {
						return err
					}
					return nil
				})
			}
		}
		intercept(&runtime.BuildError{Message: "the mirror is down"})
		untouched := c.expectUntouched()
		c.push(map[string]string{"app/main.txt": "2"})
		c.awaitPhase(object.RevisionFailed)
		time.Sleep(time.Minute)
		untouched()
		if !c.head().Status.RolledBack {
			t.Errorf("the commit was not rolled back: %s", c.head().Status.Message)
		}
		intercept(nil)
		c.push(map[string]string{"README.md": "again"})
		c.awaitPhase(object.RevisionConverged)
		c.expectServing()
	})
}

// prune deletes an image from all engines, while the agents pause between two lists of their images.
func (c *builtCluster) prune(image string) {
	for _, name := range []string{"unrelated:1", image} {
		for _, n := range c.nodes {
			n.engine.RemoveImage(name)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func TestP6RevertAfterAPruneStopsNothingBeforeTheImageIsBack(t *testing.T) {
	onBuiltCluster(t, false, func(t *testing.T, c *builtCluster) {
		slow := map[string]string{"app/Dockerfile": servertest.Dockerfile("sleep 60")}
		c.push(slow)
		c.awaitPhase(object.RevisionConverged)
		image := c.build().Spec.Image
		c.push(map[string]string{"app/Dockerfile": servertest.Dockerfile("echo quick")})
		c.awaitPhase(object.RevisionConverged)
		time.Sleep(6 * time.Minute)
		untouched := c.expectUntouched()
		c.prune(image)
		c.push(slow)
		c.server.Load().PollNow(t.Context())
		c.awaitMessage("RUN sleep 60")
		untouched()
		c.awaitPhase(object.RevisionConverged)
		c.expectServing()
	})
}

// With one replica, the builder is the only node that needs the image, so no node is asked to fetch it.
func TestP16RollbackContinuesWhenAPrunedImageIsBuiltAgain(t *testing.T) {
	onBuiltCluster(t, true, func(t *testing.T, c *builtCluster) {
		single := strings.Replace(servertest.BuiltWeb, "replicas: 3", "replicas: 1", 1)
		c.push(map[string]string{"web.yaml": single})
		c.awaitPhase(object.RevisionConverged)
		time.Sleep(6 * time.Minute)
		image := c.build().Spec.Image
		crashing := "[{name: app, image: web}, {name: broken, image: 'app:" + tagCrash + "'}]"
		c.push(map[string]string{
			"app/main.txt": "2",
			"web.yaml":     strings.Replace(single, "[{name: app, image: web}]", crashing, 1),
		})
		runs := func(image string) bool {
			return slices.ContainsFunc(slices.Collect(state.List[*corev1.Pod](c.view(), "")), func(p *corev1.Pod) bool {
				return p.Spec.Containers[0].Image == image && p.Status.Phase == corev1.PodRunning
			})
		}
		c.await("the old Pod stays", func() bool { return !runs(image) })
		c.prune(image)
		c.awaitPhase(object.RevisionFailed)
		time.Sleep(15 * time.Second)
		if !c.head().Status.RolledBack || !runs(image) {
			t.Errorf("the old image does not run: %s\n%s", c.head().Status.Message, c.describeBuilds())
		}
	})
}

func TestNewerCommitCancelsBuild(t *testing.T) {
	onBuiltCluster(t, false, func(t *testing.T, c *builtCluster) {
		c.push(map[string]string{"app/Dockerfile": servertest.Dockerfile("sleep 3000")})
		c.awaitMessage("RUN sleep 3000")
		slow, began := c.build(), time.Now()
		c.push(map[string]string{"app/Dockerfile": servertest.Dockerfile("echo quick")})
		c.awaitPhase(object.RevisionConverged)
		if node := c.build().Spec.Node; node != slow.Spec.Node || time.Since(began) > time.Minute {
			t.Errorf("the next build ran on %s instead of %s, and took %s", node, slow.Spec.Node, time.Since(began))
		}
		time.Sleep(time.Hour)
		if digests := c.digestsOf(slow.Spec.Image); len(digests) > 0 {
			t.Error("the first build went on")
		}
	})
}

func TestBuildSurvivesItsBuilder(t *testing.T) {
	onBuiltCluster(t, true, func(t *testing.T, c *builtCluster) {
		c.push(map[string]string{"app/Dockerfile": servertest.Dockerfile("sleep 60")})
		c.awaitMessage("RUN sleep 60")
		builder := c.build().Spec.Node
		c.nodes[builder].stop()
		c.await("no other node builds it", func() bool { return c.build().Status.Phase == object.BuildSucceeded })
		c.startAgent(builder)
		c.awaitPhase(object.RevisionConverged)
		if b := c.build(); b.Spec.Node == builder || b.Spec.Reason != object.BuildInterrupted {
			t.Errorf("it was built on %s, for the reason %s", b.Spec.Node, b.Spec.Reason)
		}
	})
}

func TestBuildSurvivesRestartOfTheServer(t *testing.T) {
	onBuiltCluster(t, true, func(t *testing.T, c *builtCluster) {
		c.push(map[string]string{"app/Dockerfile": servertest.Dockerfile("sleep 60")})
		c.awaitMessage("RUN sleep 60")
		c.stop()
		time.Sleep(2 * time.Minute) // the build ends meanwhile
		c.startServer()
		c.awaitPhase(object.RevisionConverged)
		c.expectServing()
		c.expectBuilds(2)
	})
}

func (c *builtCluster) rebuild() {
	c.stop()
	must(c.t, os.RemoveAll(c.dataDir))
	must(c.t, os.MkdirAll(c.dataDir, 0o700))
	c.startServer()
}

func TestRebuiltClusterAdoptsBuiltImages(t *testing.T) {
	onBuiltCluster(t, false, func(t *testing.T, c *builtCluster) {
		c.push(map[string]string{"app/main.txt": "2"})
		c.awaitPhase(object.RevisionConverged)
		untouched := c.expectUntouched()
		c.rebuild()
		c.awaitPhase(object.RevisionConverged)
		time.Sleep(10 * time.Minute)
		untouched()
		c.push(map[string]string{"app/main.txt": "1"})
		c.awaitPhase(object.RevisionConverged)
		c.expectServing()
		c.expectBuilds(2)
	})
}

func TestRebuiltClusterWithoutCopiesBuildsAgain(t *testing.T) {
	onBuiltCluster(t, false, func(t *testing.T, c *builtCluster) {
		image := c.build().Spec.Image
		untouched := c.expectUntouched()
		first := slices.Collect(state.List[*corev1.Pod](c.view(), "default"))[0].Spec.NodeName
		c.stop()
		for _, n := range c.nodes {
			n.stop()
			n.engine.RemoveImage(image)
		}
		time.Sleep(10 * time.Minute)
		c.rebuild()
		c.startAgent(first) // with an empty node, the cluster would seem new
		time.Sleep(15 * time.Second)
		for name := range c.nodes {
			if name != first {
				c.startAgent(name)
			}
		}
		c.awaitPhase(object.RevisionConverged)
		c.await("two nodes do not keep it", func() bool { return len(c.digestsOf(image)) >= 2 })
		untouched()
		c.expectBuilds(2)
		l := &life{t: t, cluster: c.lifeCluster}
		_, text := servertest.RunCLI(t, l.writeKubeconfig(), "get events")
		servertest.ExpectTexts(t, "the list of Events", text, "ImageBuiltAgain")
	})
}
