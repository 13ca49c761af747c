package node

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/uptime"
)

func (c *cluster) wantJustStarted(want bool) {
	c.t.Helper()
	got := uptime.JustStarted(&corev1.Pod{Status: c.server.status("uid-web")})
	if got != want {
		c.t.Errorf("just started = %t, want %t", got, want)
	}
}

func TestUptimeIsAwaitedAfterEachStart(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web"))
		for _, want := range []string{"Running app#0:Ready", "Running app#1:Ready"} {
			c.advance(uptime.Minimum - time.Millisecond)
			c.wantStatus("uid-web", want)
			c.wantJustStarted(true)
			c.advance(300 * time.Millisecond)
			c.wantJustStarted(false)
			c.engine.Kill(c.containerID("uid-web", "app"), 1)
		}
	})
}

func TestUptimeIsNotAwaitedAgainAfterUpgrade(t *testing.T) {
	inCluster(t, func(c *cluster) {
		pod := aPod("web")
		c.server.bind(pod)
		c.advance(500 * time.Millisecond)
		c.stop()
		pod = pod.DeepCopy()
		status := c.server.status("uid-web")
		pod.Status = *status.DeepCopy()
		for i := range pod.Status.Conditions {
			pod.Status.Conditions[i].Reason = "" // as an older agent reports it
		}
		c.server.mu.Lock()
		c.server.put(pod)
		c.server.reports = nil
		c.server.mu.Unlock()
		c.start()
		c.advance(time.Minute)
		c.restart()
		if slices.ContainsFunc(c.reported(), uptime.JustStarted) {
			c.t.Error("a new agent has made the Pod unavailable")
		}
	})
}

func TestP15PodIsUnprovenUntilItsLivenessProbeSucceeds(t *testing.T) {
	for name, tc := range map[string]struct {
		code       int
		isUnproven bool
	}{
		"right probe": {0, false},
		"wrong probe": {1, true},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				c.setExitCodes(map[string]int{"live": tc.code})
				c.server.bind(aPod("web", withReadinessProbe, func(p *corev1.Pod) {
					probe := &corev1.Probe{ProbeHandler: execOf("live"), InitialDelaySeconds: 30, FailureThreshold: 1}
					p.Spec.Containers[0].LivenessProbe = probe
				}))
				c.advance(20 * time.Second)
				c.wantStatus("uid-web", "Running app#0:Ready")
				c.wantJustStarted(tc.isUnproven)
			})
		})
	}
}

func TestP15UptimeEndsWhenTheProcessDoes(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web"))
		c.advance(time.Second)
		c.engine.KillUnnoticed(c.containerID("uid-web", "app"))
		c.advance(time.Minute)
		for _, pod := range c.reported() {
			if podstatus.PodReady(pod) && !uptime.JustStarted(pod) {
				t.Fatal("a container that lived for a second counts as working")
			}
		}
	})
}
