package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

var errUnreachable = errors.New("connection refused")

func unreachable(string) error { return errUnreachable }

// P5: any manual change to a container is repaired within a second, thanks to events.
func TestContainerDriftIsCorrected(t *testing.T) {
	for name, tc := range map[string]struct {
		damage func(c *cluster, id string)
		want   string
	}{
		"killed":          {func(c *cluster, id string) { c.engine.Kill(id, 137) }, "Running app#1:Ready"},
		"removed":         {func(c *cluster, id string) { c.engine.Remove(id) }, "Running app#1:Ready"},
		"paused":          {func(c *cluster, id string) { c.engine.Pause(id) }, "Running app#0:Ready"},
		"limits changed":  {func(c *cluster, id string) { c.engine.ChangeLimits(id) }, "Running app#0:Ready"},
		"sandbox killed":  {func(c *cluster, _ string) { c.engine.KillSandbox("uid-web") }, "Running app#1:Ready"},
		"sandbox removed": {func(c *cluster, _ string) { c.engine.RemoveSandbox("uid-web") }, "Running app#1:Ready"},
		"all removed": {func(c *cluster, id string) {
			c.engine.Remove(id)
			c.engine.RemoveSandbox("uid-web")
		}, "Running app#1:Ready"},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				c.server.bind(aPod("web"))
				c.settle()
				tc.damage(c, c.containerID("uid-web", "app"))
				c.advance(time.Second)
				c.wantStatus("uid-web", tc.want)
				pods, err := c.engine.Pods(context.Background())
				if err != nil || len(pods) != 1 || !pods[0].Sandbox.Running {
					t.Fatalf("pods = %+v, %v, want one with a running sandbox", pods, err)
				}
				if n := countRunning(pods[0].Containers); n != 1 {
					t.Errorf("%d containers run, want 1", n)
				}
				if pods[0].Containers[len(pods[0].Containers)-1].Drifted {
					t.Error("the container's limits are not those of its spec")
				}
			})
		})
	}
}

// Repairing the network takes a while. A container's exit must be noticed meanwhile, or requests would still go there.
func TestContainerExitIsNoticedDuringNetworkRepair(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web"))
		c.settle()
		repairing := make(chan struct{}, 1)
		c.engine.Intercept(func(_ context.Context, call runtimetest.Call) error {
			if call.Method == "RepairNetwork" {
				repairing <- struct{}{}
				<-time.After(2 * time.Second)
			}
			return nil
		})
		<-repairing
		c.engine.Kill(c.containerID("uid-web", "app"), 137)
		c.advance(time.Second)
		c.wantStatus("uid-web", "Running app#1:Ready")
	})
}

// An engine lists a container as exited only after it has cleaned up.
func TestContainerExitIsReportedBeforeRelist(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web"))
		c.settle()
		c.engine.Intercept(func(_ context.Context, call runtimetest.Call) error {
			if call.Method == "Pods" {
				<-time.After(2 * time.Second)
			}
			return nil
		})
		c.engine.Kill(c.containerID("uid-web", "app"), 137)
		c.advance(100 * time.Millisecond)
		c.wantStatus("uid-web", "Running app#0:Running")
		c.engine.Intercept(nil)
		c.advance(4 * time.Second)
		c.wantStatus("uid-web", "Running app#1:Ready")
	})
}

// P5: a container that was removed manually has not crashed. It is replaced within a second each time, without
// back-off.
func TestRemovedContainersDoNotBackOff(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web"))
		c.settle()
		for i, damage := range []func(){
			func() { c.engine.Kill(c.containerID("uid-web", "app"), 137) }, // counts as a crash: the next backs off
			func() { c.engine.Remove(c.containerID("uid-web", "app")) },
			func() { c.engine.RemoveSandbox("uid-web") },
			func() { c.engine.Remove(c.containerID("uid-web", "app")) },
			func() { c.engine.KillSandbox("uid-web") },
		} {
			damage()
			c.advance(time.Second)
			c.wantStatus("uid-web", fmt.Sprintf("Running app#%d:Ready", i+1))
		}
		c.engine.Kill(c.containerID("uid-web", "app"), 137)
		c.advance(time.Second)
		c.wantStatus("uid-web", "Running app#5:CrashLoopBackOff")
		c.advance(runtime.ContainerBackoff.First)
		c.wantStatus("uid-web", "Running app#6:Ready")
	})
}

// countRunning counts the containers that run.
func countRunning(all []runtime.Container) (n int) {
	for _, c := range all {
		if c.State == runtime.Running {
			n++
		}
	}
	return n
}

// P5: events are only hints. Without them a regular relist notices that something must be repaired.
func TestRelistCatchesLostEvents(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web"))
		c.settle()
		c.engine.Reboot()
		c.advance(11 * time.Second)
		c.wantStatus("uid-web", "Running app#1:Ready")
	})
}

func TestRelistFollowsBrokenEventStream(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web"))
		c.settle()
		c.engine.Reboot()
		c.engine.BreakEvents(errors.New("unexpected EOF"))
		c.advance(time.Second)
		c.wantStatus("uid-web", "Running app#1:Ready")
	})
}

// P4: whenever the agent is restarted in a Pod's life, running containers are not restarted, and no container instance
// is created twice.
func TestAgentRestartedAtEachStep(t *testing.T) {
	pod := func() *corev1.Pod {
		return aPod("web", func(p *corev1.Pod) {
			p.Spec.InitContainers = []corev1.Container{{Name: "setup", Image: image1, Command: []string{"sleep", "1"}}}
			p.Spec.Containers = append(p.Spec.Containers, corev1.Container{Name: "other", Image: image1})
		})
	}
	for step := 1; step <= 20; step++ {
		t.Run(fmt.Sprintf("before call %d", step), func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				var n atomic.Int32
				cut := make(chan struct{})
				c.engine.Intercept(func(ctx context.Context, call runtimetest.Call) error {
					if slices.Contains([]string{"Pods", "Info", "Events", "Configure"}, call.Method) {
						return nil
					}
					if n.Add(1) == int32(step) {
						close(cut)
						<-ctx.Done() // the agent dies before the call reaches the engine
						return context.Cause(ctx)
					}
					return nil
				})
				c.server.bind(pod())
				select {
				case <-cut:
				case <-time.After(5 * time.Second): // the Pod takes fewer steps
				}
				c.stop()
				c.engine.Intercept(nil)
				before, err := c.engine.Pods(context.Background())
				if err != nil {
					t.Fatal(err)
				}
				c.start()
				c.advance(5 * time.Second)
				if got := c.server.show("uid-web"); got != "Running setup#0:Completed(0) app#0:Ready other#0:Ready" {
					t.Errorf("status = %q", got)
				}
				c.wantNoDuplicateInstances()
				for _, p := range before {
					for _, cont := range p.Containers {
						if c.containerID("uid-web", cont.Name) != cont.ID {
							t.Errorf("container %s was replaced", cont.Name)
						}
					}
				}
			})
		})
	}
}

// wantNoDuplicateInstances checks that no instance of any container exists twice.
func (c *cluster) wantNoDuplicateInstances() {
	c.t.Helper()
	pods, err := c.engine.Pods(context.Background())
	if err != nil {
		c.t.Fatal(err)
	}
	for _, p := range pods {
		var seen []string
		for _, cont := range p.Containers {
			name := fmt.Sprintf("%s/%s/%d", p.Pod.Name, cont.Name, cont.Attempt)
			if slices.Contains(seen, name) {
				c.t.Errorf("instance %s exists twice", name)
			}
			seen = append(seen, name)
		}
	}
}

// P4: restart counts, start times and conditions outlive the agent.
func TestAgentRestartKeepsTheStatus(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web", withReadinessProbe))
		c.settle()
		c.engine.Kill(c.containerID("uid-web", "app"), 1)
		c.advance(time.Minute)
		before := c.server.status("uid-web")
		c.restart()
		c.advance(20 * time.Second)
		after := c.server.status("uid-web")
		if describe(&before) != "Running app#1:Ready" || describe(&after) != describe(&before) {
			t.Errorf("status was %q and is %q", describe(&before), describe(&after))
		}
		if !before.StartTime.Equal(after.StartTime) {
			t.Errorf("startTime was %s and is %s", before.StartTime, after.StartTime)
		}
		for i := range before.Conditions {
			if !before.Conditions[i].LastTransitionTime.Equal(&after.Conditions[i].LastTransitionTime) {
				t.Errorf("condition %s moved", before.Conditions[i].Type)
			}
		}
		if c.starts("app") != 2 {
			t.Errorf("%d starts, want 2", c.starts("app"))
		}
	})
}

func TestReadinessDoesNotFlapWhenTheAgentRestarts(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web", func(p *corev1.Pod) {
			withReadinessProbe(p)
			p.Spec.Containers[0].ReadinessProbe.PeriodSeconds = 60
		}))
		c.settle()
		c.engine.Intercept(func(ctx context.Context, call runtimetest.Call) error {
			if call.Method == "Probe" { // so the probe is slow
				<-time.After(3 * time.Second)
			}
			return nil
		})
		c.restart()
		c.advance(5 * time.Second)
		history := c.server.history["web"]
		if last := history[len(history)-1]; last != "Running app#0:Ready" || len(history) > 3 {
			t.Errorf("history = %v, want nothing new after the restart", history)
		}
	})
}

func TestEngineErrorsAreRetried(t *testing.T) {
	for _, method := range []string{
		"EnsureSandbox",
		"StartContainer",
		"EnsureImage",
		"Pods",
		"StopContainer",
		"RemovePod",
	} {
		t.Run(method, func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				var failing atomic.Bool
				failing.Store(true)
				c.engine.Intercept(func(_ context.Context, call runtimetest.Call) error {
					if failing.Load() && call.Method == method {
						return errors.New("the engine is broken")
					}
					return nil
				})
				c.server.bind(aPod("web"))
				c.advance(10 * time.Second)
				if method == "StopContainer" || method == "RemovePod" {
					c.server.delete("uid-web", 1)
					c.advance(10 * time.Second)
				}
				failing.Store(false)
				c.advance(30 * time.Second)
				if method == "StopContainer" || method == "RemovePod" {
					if c.server.has("uid-web") {
						t.Error("the Pod is still there")
					}
					return
				}
				c.wantStatus("uid-web", "Running app#0:Ready")
				c.wantNoDuplicateInstances()
			})
		})
	}
}
