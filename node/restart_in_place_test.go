package node

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

func restartingInPlace(p *corev1.Pod) {
	if p.Annotations == nil {
		p.Annotations = map[string]string{}
	}
	dockeropts.PodOptions{RestartInPlace: true}.Annotate(p.Annotations)
}

// withNetAdmin lets the Pod's first container change the network.
func withNetAdmin(p *corev1.Pod) {
	for c := range containers(p) {
		c.SecurityContext = &corev1.SecurityContext{Capabilities: &corev1.Capabilities{}}
		c.SecurityContext.Capabilities.Add = []corev1.Capability{"NET_ADMIN"}
		return
	}
}

func TestRestartInPlaceKeepsContainerWithoutPull(t *testing.T) {
	for name, fault := range map[string]func(c *cluster, id string){
		"crash":  func(c *cluster, id string) { c.engine.Kill(id, 1) },
		"reboot": func(c *cluster, _ string) { c.engine.Reboot() },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				c.server.bind(aPod("p", restartingInPlace))
				c.settle()
				id, pulls := c.containerID("uid-p", "app"), len(c.callsOf("EnsureImage"))
				for range 3 {
					fault(c, id)
					c.advance(time.Minute)
				}
				c.restart()
				c.settle()
				c.wantStatus("uid-p", "Running app#3:Ready")
				if got := c.containerID("uid-p", "app"); got != id || len(c.callsOf("EnsureImage")) != pulls {
					t.Errorf("container %s was %s; pulls: %v", got, id, c.callsOf("EnsureImage"))
				}
				c.wantCalls("RemoveContainer")
			})
		})
	}
}

func TestRestartInPlaceBacksOffLikeDocker(t *testing.T) {
	for name, change := range map[string]func(*corev1.Pod){
		"same network": func(*corev1.Pod) {},
		"new network":  withNetAdmin,
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				c.server.bind(aPod("p", withScript("sleep 1; exit 1"), restartingInPlace, change))
				c.advance(55 * time.Second) // the delays are 0, 0.2, 0.4 … 25.6 s
				status := c.server.status("uid-p").ContainerStatuses[0]
				if c.starts("app") != 9 || status.RestartCount != 8 || waitingReason(&status) != reasonCrashLoop {
					t.Errorf("%d starts; status %+v", c.starts("app"), status)
				}
			})
		})
	}
}

func TestRestartInPlaceCountsRetries(t *testing.T) {
	inCluster(t, func(c *cluster) {
		options := withOptions("app", dockeropts.ContainerOptions{Restart: "on-failure:2"})
		c.server.bind(aPod("p", withScript("sleep 1; exit 2"), options, restartingInPlace, withNetAdmin))
		c.advance(5 * time.Minute)
		c.wantStatus("uid-p", "Running app#2:Error(2)")
	})
}

func TestRestartInPlaceProbesAgain(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("p", restartingInPlace, withReadinessProbe))
		c.advance(time.Minute)
		c.wantStatus("uid-p", "Running app#0:Ready")
		c.setExitCodes(map[string]int{"ready": 1})
		c.engine.Kill(c.containerID("uid-p", "app"), 1)
		c.settle()
		if status := c.server.status("uid-p").ContainerStatuses[0]; status.Ready || status.State.Running == nil {
			t.Errorf("status %+v", status)
		}
	})
}

func TestRemovedContainerIsNotRestartedInPlace(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("p", restartingInPlace))
		c.settle()
		c.engine.Remove(c.containerID("uid-p", "app"))
		c.settle()
		c.wantStatus("uid-p", "Running app#1:Ready")
	})
}

func TestCrashAfterStopForCopyIsACrash(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.startDatabase(func(p *corev1.Pod) {
			withOptions("app", dockeropts.ContainerOptions{Restart: "no"})(p)
			restartingInPlace(p)
		})
		c.stopForCopy()()
		c.settle()
		c.wantStatus("uid-db", "Running app#1:Ready")
		c.engine.Kill(c.containerID("uid-db", "app"), 2)
		c.advance(time.Minute)
		c.wantStatus("uid-db", "Running app#1:Error(2)")
	})
}

func TestContainersLoseTheirNetworkWithTheirVPN(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("p", withSidecar("vpn"), withNetAdmin, restartingInPlace))
		c.settle()
		app, before := c.containerID("uid-p", "app"), len(c.engine.Calls())
		c.engine.Kill(c.containerID("uid-p", "vpn"), 1)
		c.advance(5 * time.Second)
		var steps []string
		for _, call := range c.engine.Calls()[before:] {
			changes := []string{"DisconnectSandbox", "StopContainer", "EnsureSandbox", "StartContainer"}
			if slices.Contains(changes, call.Method) {
				steps = append(steps, call.Method+" "+call.Container)
			}
		}
		want := []string{
			"DisconnectSandbox ", "StopContainer app", "EnsureSandbox ", "StartContainer vpn", "StartContainer app",
		}
		if !slices.Equal(steps, want) || c.containerID("uid-p", "app") != app {
			t.Errorf("steps %q, want %q", steps, want)
		}
	})
}
