package node

import (
	"context"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

// ended lists Pods that end within four seconds, and their last status.
var ended = map[string]struct {
	change []func(*corev1.Pod)
	want   string
}{
	"succeeded": {
		change: []func(*corev1.Pod){policy(corev1.RestartPolicyOnFailure), running("sleep 1; exit 0")},
		want:   "Succeeded app#0:Completed(0)",
	},
	"failed": {
		change: []func(*corev1.Pod){policy(corev1.RestartPolicyNever), running("sleep 1; exit 2")},
		want:   "Failed app#0:Error(2)",
	},
	"past its deadline": {
		change: []func(*corev1.Pod){deadlined(2)},
		want:   "Failed app#0:Completed(0)",
	},
}

// An ended Pod holds no process, address or host port. Neither this agent nor the next one starts it again, even
// without a server, and even after its containers were removed by hand.
func TestAnEndedPodTakesNothing(t *testing.T) {
	for name, tc := range ended {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				c.server.bind(aPod("job", tc.change...))
				c.after(4 * time.Second)
				address := c.server.status("uid-job").PodIP
				check := func(when string) {
					t.Helper()
					c.wants("uid-job", tc.want)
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
				c.after(time.Minute)
				check("with another agent")
				c.stop()
				c.server.answerWith(away)
				c.start()
				c.after(time.Minute)
				check("without a server")
				c.server.answerWith(nil)
				c.engine.Remove(c.id("uid-job", "app"))
				c.restart()
				c.after(time.Minute)
				check("after a prune")
			})
		})
	}
}

// The scheduler gives a host port away as soon as a Pod's end is reported, so the port must be free by then. Meanwhile
// the Pod must not count as ready, no matter whether an event or only a look has shown its end.
func TestTheEndOfAPodIsReportedOnceItsPortsAreFree(t *testing.T) {
	for name, events := range map[string]error{"with events": nil, "without events": errAway} {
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
				c.server.bind(aPod("job", ended["succeeded"].change...))
				c.after(6 * time.Second)
				c.wants("uid-job", ended["succeeded"].want)
			})
		})
	}
}

// If the engine cannot free the ports, the end is reported all the same.
func TestTheEndOfAPodIsReportedAlthoughItsPortsAreNotFree(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.Intercept(func(_ context.Context, call runtimetest.Call) error {
			if call.Method == "EndSandbox" {
				return errAway
			}
			return nil
		})
		c.server.bind(aPod("job", ended["succeeded"].change...))
		c.after(4 * time.Second)
		c.wants("uid-job", ended["succeeded"].want)
	})
}
