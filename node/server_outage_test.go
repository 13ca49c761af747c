package node

import (
	"context"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

// P5: without servers, containers that crash are restarted, even by an agent that has never reached a server.
func TestContainersRestartWithoutServers(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web"))
		c.settle()
		c.server.failRequests(unreachable)
		c.engine.Kill(c.containerID("uid-web", "app"), 1)
		c.advance(time.Second)
		if c.starts("app") != 2 {
			t.Error("the container was not restarted while the server was unreachable")
		}
		c.restart()
		c.advance(time.Minute)
		if c.starts("app") != 2 {
			t.Error("the agent's restart restarted the container")
		}
		c.engine.Reboot()
		c.advance(15 * time.Second)
		pods, _ := c.engine.Pods(context.Background())
		if countRunning(pods[0].Containers) != 1 || !pods[0].Sandbox.Running {
			t.Errorf("after a reboot without servers: %+v", pods[0])
		}
		c.server.failRequests(nil)
		c.advance(15 * time.Second)
		c.wantStatus("uid-web", "Running app#2:Ready")
	})
}

// P5: a server that is unreachable at any step delays only reports.
func TestServerUnreachableAtEachStep(t *testing.T) {
	paths := []string{nodeproto.PathRegister, nodeproto.PathPods, nodeproto.PathReport, nodeproto.PathEvents}
	for _, path := range paths {
		t.Run(path, func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				c.server.failRequests(func(p string) error {
					if p == path {
						return errUnreachable
					}
					return nil
				})
				c.restart()
				c.server.bind(aPod("web"))
				c.advance(20 * time.Second)
				c.server.failRequests(nil)
				c.advance(15 * time.Second)
				c.wantStatus("uid-web", "Running app#0:Ready")
				c.server.delete("uid-web", 1)
				c.settle()
				if c.server.has("uid-web") {
					t.Error("the Pod was not removed")
				}
			})
		})
	}
}

func TestRemovalIsReportedUntilItIsAcknowledged(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web"))
		c.settle()
		c.server.failRequests(func(p string) error {
			if p == nodeproto.PathReport {
				return errUnreachable
			}
			return nil
		})
		c.server.delete("uid-web", 1)
		c.advance(time.Minute)
		removals := 0
		for _, call := range c.engine.Calls() {
			if call.Method == "RemovePod" {
				removals++
			}
		}
		if removals != 1 {
			t.Errorf("the Pod was removed %d times, want once", removals)
		}
		c.server.failRequests(nil)
		c.advance(15 * time.Second)
		if c.server.has("uid-web") {
			t.Error("the removal was never acknowledged")
		}
	})
}

// P5: a Pod stops only if a server says so. A server that has lost its store does not know the Pod, and adopts it.
func TestServerWithEmptyStoreAdoptsPods(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web", withReadinessProbe), aPod("db"))
		c.settle()
		web, db := c.containerID("uid-web", "app"), c.containerID("uid-db", "app")
		lost := apierrors.NewNotFound(nodeproto.NodesResource, "n1")
		c.server.failRequests(func(path string) error {
			if path == nodeproto.PathRegister {
				return errUnreachable
			}
			return lost
		})
		c.server.loseStore()
		c.advance(20 * time.Second)
		c.server.failRequests(nil)
		c.advance(15 * time.Second)
		c.wantStatus("uid-web", "Running app#0:Ready")
		if c.containerID("uid-web", "app") != web || c.containerID("uid-db", "app") != db || c.starts("app") != 2 {
			t.Error("containers were touched")
		}
		if c.server.registrations != 2 {
			t.Errorf("%d registrations, want 2", c.server.registrations)
		}
	})
}

// P5: a server whose versions go backwards has lost its store. Pods that it does not know are not stopped.
func TestServerVersionRegressionStopsNoPod(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web"))
		c.settle()
		id := c.containerID("uid-web", "app")
		c.server.mu.Lock()
		c.server.servesUnknownNodes = true
		c.server.mu.Unlock()
		c.server.loseStore()
		c.advance(5 * time.Second)
		c.wantStatus("uid-web", "Running app#0:Ready")
		if c.containerID("uid-web", "app") != id {
			t.Error("the container was stopped")
		}
	})
}

func TestAgentStartRegistersPodsWithEmptyServer(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web", withReadinessProbe))
		c.settle()
		id := c.containerID("uid-web", "app")
		c.stop()
		c.server.loseStore()
		c.start()
		c.settle()
		c.wantStatus("uid-web", "Running app#0:Ready")
		if c.containerID("uid-web", "app") != id {
			t.Error("the container was replaced")
		}
	})
}

func TestGonePodsAreStopped(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web"), aPod("db"))
		c.settle()
		c.server.drop("uid-web")
		c.settle()
		if c.containerID("uid-web", "app") != "" || c.containerID("uid-db", "app") == "" {
			t.Error("want the Pod that is gone stopped, and no other")
		}
	})
}

// While a Pod stops slowly, the agent must not poll for it again and again.
func TestGonePodThatStopsSlowlyCausesNoPolls(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.Behave(always(runtimetest.Behaviour{IgnoresTerm: true}))
		c.server.bind(aPod("web"))
		c.settle()
		before := c.polls()
		c.server.failRequests(func(path string) error {
			if path == nodeproto.PathPods && c.polls() > before+100 {
				panic("the agent polls without end")
			}
			return nil
		})
		c.server.drop("uid-web")
		c.advance(20 * time.Second)
		if got := c.polls() - before; got > 5 {
			t.Errorf("%d polls in 20s, want a few", got)
		}
		c.advance(20 * time.Second)
		if c.containerID("uid-web", "app") != "" {
			t.Error("the Pod was not removed")
		}
	})
}

// A Pod that was deleted while the agent was down is not restarted first.
func TestPodDeletedDuringAgentDowntimeIsNotRestarted(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web"))
		c.settle()
		c.stop()
		c.engine.Kill(c.containerID("uid-web", "app"), 1)
		c.server.delete("uid-web", 1)
		c.start()
		c.settle()
		if c.starts("app") != 1 || c.server.has("uid-web") {
			t.Errorf("%d starts, want 1; still there: %v", c.starts("app"), c.server.has("uid-web"))
		}
	})
}

// Thousands of agents may start, or lose their server, at the same moment. They must not poll in lockstep from then on.
func TestPollsAreJittered(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.advance(3 * pollWait)
		c.server.failRequests(unreachable)
		c.advance(time.Minute)
		c.server.failRequests(nil)
		c.advance(runtime.RetryBackoff.Max + 2*pollWait)
		c.server.mu.Lock()
		defer c.server.mu.Unlock()
		short := 0
		for _, wait := range c.server.waits {
			if wait < pollWait {
				short++
			}
		}
		if waits := c.server.waits; short != 2 || waits[0] >= pollWait || waits[1] != pollWait {
			t.Errorf("polls may be held for %v, want less than %s at first and once after the server was unreachable",
				waits, pollWait)
		}
	})
}
