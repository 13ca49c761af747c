package simulation

import (
	"maps"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

func TestWaitOutlastsABuildUnlessItHasATimeout(t *testing.T) {
	onBuiltCluster(t, false, func(t *testing.T, c *builtCluster) {
		kubeconfig := (&life{t: t, cluster: c.lifeCluster}).writeKubeconfig()
		expect := func(line string, want int) {
			t.Helper()
			if code, text := servertest.RunCLI(t, kubeconfig, line); code != want {
				t.Errorf("%s exits with %d, want %d: %s", line, code, want, text)
			}
		}
		c.push(map[string]string{"app/Dockerfile": servertest.Dockerfile("sleep 3300")})
		start := time.Now()
		expect("wait --timeout 15m --commit "+c.git.head.String(), 2)
		expect("wait --commit "+strings.Repeat("a", 40), 2)
		if took := time.Since(start); took > 31*time.Minute {
			t.Errorf("two timeouts took %s", took)
		}
		expect("wait --commit "+c.git.head.String(), 0)
	})
}

func TestP7FailureAfterABuildNamesTheChangedSource(t *testing.T) {
	onBuiltCluster(t, false, func(t *testing.T, c *builtCluster) {
		c.push(map[string]string{"shop/compose.yaml": "services:\n  web: {build: ../app, restart: always}\n"})
		c.awaitPhase(object.RevisionConverged)
		time.Sleep(10 * time.Minute)
		for _, n := range c.nodes {
			n.engine.Behave(func(config runtime.ContainerConfig) runtimetest.Behaviour {
				if strings.HasPrefix(config.Container.Image, object.BuiltImage("shop", "")) {
					config.Container = &corev1.Container{Image: "app:" + tagCrash}
				}
				return behaviourOf(config)
			})
		}
		c.push(map[string]string{"app/main.txt": "2"})
		c.awaitPhase(object.RevisionFailed)
		servertest.ExpectTexts(t, "the message", c.head().Status.Message, "changed at app/main.txt")
	})
}

func TestEachArchitectureIsBuiltOnce(t *testing.T) {
	onBuiltCluster(t, false, func(t *testing.T, c *builtCluster) {
		for _, name := range []string{"n4", "n5"} {
			c.addHost(name)
			c.nodes[name].engine.Architecture = "arm64"
			c.startAgent(name)
			t.Cleanup(func() { c.nodes[name].stop() })
		}
		time.Sleep(time.Minute)
		c.expectBuilds(2) // so that the new nodes can run the active commit
		c.push(map[string]string{
			"app/main.txt": "2",
			"web.yaml":     strings.Replace(servertest.BuiltWeb, "replicas: 3", "replicas: 5", 1),
		})
		c.awaitPhase(object.RevisionConverged)
		time.Sleep(10 * time.Minute)
		c.expectBuilds(4)
		image, copies := c.build().Spec.Image, map[string]int{}
		for node := range state.List[*corev1.Node](c.view(), "") {
			b := builds.For(c.view(), image, node)
			if builds.DigestOn(node, image) == b.Status.Digest {
				copies[b.Spec.Architecture]++
			}
		}
		if want := map[string]int{"amd64": 3, "arm64": 2}; !maps.Equal(copies, want) {
			t.Errorf("the right image is on %v nodes, want %v", copies, want)
		}
	})
}
