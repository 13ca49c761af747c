//go:build integration

package e2e

import (
	"errors"
	"strings"
	"testing"
)

// P5, P15: after a crash of Mainstay, a service restarts, but not one that somebody has stopped. After a reboot,
// nothing is green before the services run.
func TestP5ComposeServiceRestartsAfterMainstayIsKilled(t *testing.T) {
	t.Parallel()
	c := newCluster(t, defaultSettings())
	c.host.StopEngine(t)
	c.host.StartEngine(t, "--live-restore=false")
	c.host.BusyboxImage(t, "busybox:1")
	keptByMainstay(t, c).deploy(t, "shop", map[string]string{
		"shop/compose.yaml": "services:\n" + idleService("stopped", "restart: always") +
			idleService("crashing", "restart: on-failure"),
	})
	running := func(service string) string {
		id, err := c.docker(t, "ps", "--quiet", "--filter", "label=life="+service)
		check(t, err)
		return id
	}
	stopped := running("stopped")
	c.kill(t)
	_, err := c.docker(t, "stop", stopped)
	check(t, err)
	for range 2 {
		_, _ = c.tryInService(t, "crashing", "touch /dev/crashed; killall sleep") // the exit may kill the command
		eventually(t, "the service restarts", func() error {
			_, err := c.tryInService(t, "crashing", "[ ! -e /dev/crashed ]")
			return err
		})
	}
	if running("stopped") != "" {
		t.Error("a service runs again after `docker stop`")
	}

	c.host.StopEngine(t)
	c.host.StartEngine(t, "--live-restore=false")
	if running("crashing") != "" {
		t.Error("a service has started without its network")
	}
	c.start(t)
	eventually(t, "the cluster is healthy", func() error {
		out, err := c.try("health")
		if !strings.Contains(out, "Healthy") {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
	if running("stopped") == "" || running("crashing") == "" {
		t.Error("the cluster is Healthy before its services run")
	}
}
