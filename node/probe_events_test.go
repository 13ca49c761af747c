package node

import (
	"errors"
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/containeroutput"
)

// eventsWithReason returns the Events with that reason that the server has received.
func (s *server) eventsWithReason(reason string) (events []corev1.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.events {
		if e.Reason == reason {
			events = append(events, e)
		}
	}
	return events
}

// The action and the text are spelled out: new servers read the first, and old servers the second.
func TestProbeRestartEventIsReadableByOldAndNewServers(t *testing.T) {
	probe := &corev1.Probe{ProbeHandler: execOf("check"), PeriodSeconds: 1, FailureThreshold: 1}
	for kind, addProbe := range map[string]func(*corev1.Pod){
		"liveness": func(p *corev1.Pod) { p.Spec.Containers[0].LivenessProbe = probe },
		"startup":  func(p *corev1.Pod) { p.Spec.Containers[0].StartupProbe = probe },
	} {
		inCluster(t, func(c *cluster) {
			c.setExitCodes(map[string]int{"check": 1})
			c.server.bind(aPod("web", addProbe))
			c.advance(5 * time.Second)

			got := c.server.eventsWithReason("Killing")
			want := "Container app failed " + kind + " probe, will be restarted"
			if len(got) != 1 || got[0].Action != "RestartAfterFailedProbe" || got[0].Message != want {
				t.Errorf("Events = %+v, want one with the action and %q", got, want)
			}
		})
	}
}

func TestKillingEventOfDeletedPodHasNoAction(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web"))
		c.settle()
		c.server.delete("uid-web", 1)
		c.advance(5 * time.Second)

		if got := c.server.eventsWithReason("Killing"); len(got) != 1 || got[0].Action != "" {
			t.Errorf("Events = %+v, want one without an action", got)
		}
	})
}

func TestProbeMessagesSurviveRedaction(t *testing.T) {
	timeout := fmt.Errorf(messageProbeTimeout, time.Second)
	refused := fmt.Errorf(messageGRPCFailed, "db", "10.0.0.1:80", errors.New("connection refused"))
	for want, err := range map[string]error{
		"no response within 1s":                            timeout,
		"command exited with 3":                            fmt.Errorf(messageProbeExitCode, 3),
		"connection refused":                               refused,
		`service unhealthy (responded with "NOT_SERVING")`: fmt.Errorf(messageGRPCUnhealthy, "NOT_SERVING"),
	} {
		got := containeroutput.EventWithoutOutput("Unhealthy", fmt.Sprintf(messageProbeFailed, liveness, err))
		if want = "Liveness probe failed: " + want; got != want {
			t.Errorf("redacted message = %q, want %q", got, want)
		}
	}
	got := containeroutput.EventWithoutOutput("ProbeWarning", fmt.Sprintf(messageProbeWarning, readiness, "a secret"))
	if want := "Readiness probe warning"; got != want {
		t.Errorf("redacted message = %q, want %q", got, want)
	}
}
