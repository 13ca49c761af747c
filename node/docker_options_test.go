package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

func withOptions(container string, options dockeropts.ContainerOptions) func(*corev1.Pod) {
	return func(p *corev1.Pod) {
		p.Annotations = map[string]string{}
		options.Annotate(p.Annotations, container)
	}
}

func TestRestartOptionKeepsContainerExited(t *testing.T) {
	oneShot := dockeropts.ContainerOptions{Restart: "no", OneShot: true}
	for name, tc := range map[string]struct {
		options dockeropts.ContainerOptions
		code    int
		want    string
		isReady bool
	}{
		"no, failure": {dockeropts.ContainerOptions{Restart: "no"}, 2, "Running app#0:Error(2)", false},
		"no, success": {dockeropts.ContainerOptions{Restart: "no"}, 0, "Running app#0:Completed(0)", false},
		"on-failure, success": {
			dockeropts.ContainerOptions{Restart: "on-failure"}, 0, "Running app#0:Completed(0)", false,
		},
		"two retries": {
			dockeropts.ContainerOptions{Restart: "on-failure:2"}, 2, "Running app#2:Error(2)", false,
		},
		"one-shot":        {oneShot, 0, "Running app#0:Completed(0)", true},
		"failed one-shot": {oneShot, 2, "Running app#0:Error(2)", false},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				script := fmt.Sprint("sleep 1; exit ", tc.code)
				c.server.bind(aPod("p", withOptions("app", tc.options), withScript(script)))
				c.advance(40 * time.Second)
				c.restart()
				c.advance(40 * time.Second)
				c.wantStatus("uid-p", tc.want)
				if got := podstatus.PodReady(&corev1.Pod{Status: c.server.status("uid-p")}); got != tc.isReady {
					t.Errorf("Ready = %t", got)
				}
				starts := c.starts("app")
				c.engine.Reboot()
				c.restart()
				c.advance(3 * time.Minute)
				want := 2 * starts
				if tc.isReady { // it has completed
					want = starts
					c.wantStatus("uid-p", tc.want)
				}
				if got := c.starts("app"); got != want {
					t.Errorf("%d starts before a reboot, and %d after it", starts, got-starts)
				}
			})
		})
	}
}

func TestRestartOptionStillCorrectsDrift(t *testing.T) {
	for name, drift := range map[string]func(c *cluster, id string){
		"docker stop": func(c *cluster, id string) { _ = c.engine.StopContainer(context.Background(), id, 0) },
		"docker rm":   func(c *cluster, id string) { c.engine.Remove(id) },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				c.server.bind(aPod("p", withOptions("app", dockeropts.ContainerOptions{Restart: "no"})))
				c.settle()
				drift(c, c.containerID("uid-p", "app"))
				c.advance(3 * time.Second)
				c.wantStatus("uid-p", "Running app#1:Ready")
			})
		})
	}
}

func TestPruningDoesNotRepeatAOneShot(t *testing.T) {
	inCluster(t, func(c *cluster) {
		options := dockeropts.ContainerOptions{Restart: "no", OneShot: true}
		c.server.bind(aPod("p", withOptions("app", options), withScript("sleep 1; exit 0")))
		c.advance(3 * time.Second)
		c.engine.Remove(c.containerID("uid-p", "app"))
		c.advance(20 * time.Second)
		c.wantStatus("uid-p", "Running app#0:Completed(0)")
	})
}

func TestP11HiddenVariablesReachOnlyCommands(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.config = secretWith("canary")
		var started, probed atomic.Value
		c.engine.Behave(func(cfg runtime.ContainerConfig) runtimetest.Behaviour {
			started.Store(fmt.Sprint(cfg.Env, cfg.Args))
			return runtimetest.Behaviour{}
		})
		c.engine.OnExec(func(_ runtime.Container, command []string) (int, []byte, error) {
			probed.Store(command[0])
			return 1, []byte("cannot run " + command[0]), nil
		})
		hide := withOptions("app", dockeropts.ContainerOptions{HiddenEnv: []string{"PASSWORD"}})
		c.server.bind(aPod("p", secretEnv, hide, withReadinessProbe, func(p *corev1.Pod) {
			app := &p.Spec.Containers[0]
			app.Env = append(app.Env, corev1.EnvVar{Name: "A", Value: "a"})
			app.Args = []string{"$(PASSWORD)"}
			app.ReadinessProbe.ProbeHandler = execOf("$(PASSWORD) $(A) $$(date)")
		}))
		expect := func(when string) {
			c.advance(20 * time.Second)
			if s, p := started.Swap(""), probed.Swap(""); s != "[A=a] [canary]" || p != "canary a $(date)" {
				t.Errorf("%s: started with %q, probed with %q", when, s, p)
			}
		}
		expect("at first")
		if text := fmt.Sprintf("%+v", c.server.events); strings.Contains(text, "canary") ||
			!strings.Contains(text, "cannot run (hidden) a") {
			t.Errorf("events: %s", text)
		}
		c.server.failRequests(unreachable)
		c.restart()
		c.settle()
		c.engine.Kill(c.containerID("uid-p", "app"), 1)
		expect("after a restart without a server")
	})
}

func TestImageHealthCheckDecidesReadiness(t *testing.T) {
	inCluster(t, func(c *cluster) {
		check := &runtime.HealthCheck{Command: []string{"check$$"}, Retries: 5}
		c.engine.Behave(always(runtimetest.Behaviour{HealthCheck: check}))
		c.setExitCodes(map[string]int{"check$$": 1})
		options := dockeropts.ContainerOptions{Plain: true, HealthCheck: &dockeropts.HealthCheck{Retries: 2}}
		c.server.bind(aPod("p", withOptions("app", options)))
		c.advance(4 * time.Second)
		c.wantStatus("uid-p", "Running app#0:Running")
		c.setExitCodes(nil)
		c.settle()
		c.wantStatus("uid-p", "Running app#0:Ready")
		if reasons := c.server.eventReasons("p"); slices.Contains(reasons, "Unhealthy") {
			t.Errorf("events = %v, want none about a container that is starting", reasons)
		}
		c.setExitCodes(map[string]int{"check$$": 1})
		c.advance(50 * time.Second)
		c.wantStatus("uid-p", "Running app#0:Ready") // one check in 30 seconds
		c.advance(15 * time.Second)
		c.wantStatus("uid-p", "Running app#0:Running")
	})
}

// A relist during the start lists the container without what only an inspection shows.
func TestP15ContainerSeenBeforeItsStartAwaitsItsHealthCheck(t *testing.T) {
	w := &podWorker{desired: desiredFor(aPod("p")), observed: newObservedState()}
	created := runtime.Container{ID: "id0", Name: "app", State: runtime.Created}
	running := created
	running.State, running.HealthCheck = runtime.Running, &runtime.HealthCheck{Command: []string{"check"}}
	for _, listed := range []runtime.Container{created, running} {
		w.observed.applyRelist(runtime.Pod{Containers: []runtime.Container{listed}})
		w.observed.trackNewInstances(w.desired.Pod)
	}
	if h := w.observed.healthOf(w.observed.latest("app")); h.ID == "" || h.Ready {
		t.Errorf("health = %+v", h)
	}
}

func TestAppWaitsUntilSidecarIsReady(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.setExitCodes(map[string]int{"ready": 1})
		options := dockeropts.ContainerOptions{AwaitReady: true, HealthCheck: &dockeropts.HealthCheck{}}
		c.server.bind(aPod("p", withOptions("vpn", options), func(p *corev1.Pod) {
			p.Spec.InitContainers = []corev1.Container{{
				Name:           "vpn",
				Image:          image1,
				RestartPolicy:  new(corev1.ContainerRestartPolicyAlways),
				ReadinessProbe: &corev1.Probe{ProbeHandler: execOf("ready"), PeriodSeconds: 30},
			}}
		}))
		c.advance(4 * time.Second)
		c.wantStatus("uid-p", "Pending vpn#0:Running app#0:PodInitializing")
		c.setExitCodes(nil)
		c.advance(2 * time.Second)
		c.wantStatus("uid-p", "Running vpn#0:Ready app#0:Ready")
	})
}

func TestStopSecondsShortenTheGracePeriod(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.Behave(always(runtimetest.Behaviour{IgnoresTerm: true}))
		c.server.bind(aPod("p", withOptions("app", dockeropts.ContainerOptions{StopSeconds: new(int64(1))})))
		c.settle()
		c.server.delete("uid-p", 30)
		c.advance(5 * time.Second)
		if c.server.has("uid-p") {
			t.Error("the Pod is still terminating")
		}
	})
}

func TestUnknownDockerOptionStartsNothing(t *testing.T) {
	for _, key := range []string{dockeropts.PodOptionKey("later"), dockeropts.ContainerOptionKey("app", "later")} {
		inCluster(t, func(c *cluster) {
			c.server.bind(aPod("p", func(p *corev1.Pod) { p.Annotations = map[string]string{key: "true"} }))
			c.advance(3 * time.Second)
			c.wantStatus("uid-p", "Pending app#0:CreateContainerConfigError")
		})
	}
}
