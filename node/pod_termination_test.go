package node

import (
	"context"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

// terminatingPods lists Pods that end within four seconds, and their last status.
var terminatingPods = map[string]struct {
	change []func(*corev1.Pod)
	want   string
}{
	"succeeded": {
		change: []func(*corev1.Pod){withRestartPolicy(corev1.RestartPolicyOnFailure), withScript("sleep 1; exit 0")},
		want:   "Succeeded app#0:Completed(0)",
	},
	"failed": {
		change: []func(*corev1.Pod){withRestartPolicy(corev1.RestartPolicyNever), withScript("sleep 1; exit 2")},
		want:   "Failed app#0:Error(2)",
	},
	"past its deadline": {
		change: []func(*corev1.Pod){withDeadline(2)},
		want:   "Failed app#0:Completed(0)",
	},
}

// A terminated Pod holds no process, address or host port. Neither this agent nor the next one starts it again, even
// without a server, and even after its containers were removed manually.
func TestTerminatedPodReleasesResources(t *testing.T) {
	for name, tc := range terminatingPods {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				c.server.bind(aPod("job", tc.change...))
				c.advance(4 * time.Second)
				address := c.server.status("uid-job").PodIP
				check := func(when string) {
					t.Helper()
					c.wantStatus("uid-job", tc.want)
					pods, err := c.engine.Pods(context.Background())
					if err != nil || len(pods) != 1 || pods[0].Sandbox.Held {
						t.Errorf("%s: the engine has %+v (%v), want a sandbox that takes nothing", when, pods, err)
					}
					if now := c.server.status("uid-job").PodIP; now != address || now == "" {
						t.Errorf("%s: address %q, was %q", when, now, address)
					}
					if n := c.starts("app"); n != 1 {
						t.Errorf("%s: %d starts", when, n)
					}
				}
				check("ended")
				c.restart()
				c.advance(time.Minute)
				check("with another agent")
				c.stop()
				c.server.failRequests(unreachable)
				c.start()
				c.advance(time.Minute)
				check("without a server")
				c.server.failRequests(nil)
				c.engine.Remove(c.containerID("uid-job", "app"))
				c.restart()
				c.advance(time.Minute)
				check("after a prune")
			})
		})
	}
}

// Controllers replace a Pod that has terminated, and the scheduler gives its resources away.
func TestPodPhaseIsFinalOnlyAfterContainersStop(t *testing.T) {
	never, sidecar := withRestartPolicy(corev1.RestartPolicyNever), withSidecar("proxy")
	for name, tc := range map[string]struct {
		pod           *corev1.Pod
		during, after corev1.PodPhase
		reason        string
	}{
		"past its deadline": {
			pod:    aPod("job", withDeadline(2)),
			during: corev1.PodRunning,
			after:  corev1.PodFailed,
			reason: reasonDeadline,
		},
		"completed, and past its deadline while its sidecar stops": {
			pod:    aPod("job", never, sidecar, withScript("exit 0"), withDeadline(10)),
			during: corev1.PodRunning,
			after:  corev1.PodSucceeded,
		},
		"an init container has failed beside a sidecar": {
			pod:    aPod("job", never, sidecar, withInit("failing")),
			during: corev1.PodPending,
			after:  corev1.PodFailed,
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				c.engine.Behave(func(cfg runtime.ContainerConfig) runtimetest.Behaviour {
					if cfg.Container.Name == "failing" {
						return runtimetest.Behaviour{Exits: true, ExitCode: 1}
					}
					return runtimetest.Behaviour{Exits: len(cfg.Command) > 0, RunFor: time.Second, IgnoresTerm: true}
				})
				c.server.bind(tc.pod)
				c.advance(20 * time.Second)
				if s := c.server.status("uid-job"); s.Phase != tc.during || readyStatus(&s) == corev1.ConditionTrue {
					t.Errorf("in its grace period it is %q, want %s and not ready", c.server.show("uid-job"), tc.during)
				}
				c.advance(20 * time.Second)
				if s := c.server.status("uid-job"); s.Phase != tc.after || s.Reason != tc.reason {
					t.Errorf("afterwards it is %s %q, want %s %q", s.Phase, s.Reason, tc.after, tc.reason)
				}
			})
		})
	}
}

// The scheduler gives a host port away as soon as a Pod's termination is reported, so the port must be free by then.
// Meanwhile the Pod must not count as ready, no matter whether an event or only a relist has shown its termination.
func TestTerminationIsReportedAfterPortsAreReleased(t *testing.T) {
	for name, events := range map[string]error{"with events": nil, "without events": errUnreachable} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				c.engine.Intercept(func(_ context.Context, call runtimetest.Call) error {
					switch call.Method {
					case "Events":
						return events
					case "EndSandbox":
						<-time.After(3 * time.Second)
						if got := c.server.show("uid-job"); got != "Running app#0:Running" {
							t.Errorf("while its ports are taken its status is %q", got)
						}
					}
					return nil
				})
				if events != nil {
					c.engine.BreakEvents(events)
				}
				c.server.bind(aPod("job", terminatingPods["succeeded"].change...))
				c.advance(6 * time.Second)
				c.wantStatus("uid-job", terminatingPods["succeeded"].want)
			})
		})
	}
}

// If the engine cannot free the ports, the termination is reported all the same.
func TestTerminationIsReportedIfPortReleaseFails(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.Intercept(func(_ context.Context, call runtimetest.Call) error {
			if call.Method == "EndSandbox" {
				return errUnreachable
			}
			return nil
		})
		c.server.bind(aPod("job", terminatingPods["succeeded"].change...))
		c.advance(4 * time.Second)
		c.wantStatus("uid-job", terminatingPods["succeeded"].want)
	})
}

func TestTerminatingPodRunsUntilItsDependentsHaveStopped(t *testing.T) {
	inCluster(t, func(c *cluster) {
		pod := aPod("db")
		c.server.bind(pod)
		c.settle()
		pod.DeletionTimestamp = new(metav1.Now())
		pod.Annotations = map[string]string{object.StopsAfterAnnotation: "uid-app"}
		c.server.bind(pod)
		c.advance(time.Hour)
		c.wantCalls("StopContainer")
		pod.Annotations = nil
		c.server.bind(pod)
		c.advance(time.Minute)
		if c.server.has("uid-db") {
			t.Errorf("the Pod is still there: %s", c.server.show("uid-db"))
		}
	})
}
