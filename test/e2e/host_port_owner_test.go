//go:build integration

package e2e

import (
	"sync"
	"testing"
)

func TestP12PublishedPortLeavesHostsOwnPortAlone(t *testing.T) {
	t.Parallel()
	c := newCluster(t, map[string]string{
		"git/compose.yaml": `services: {web: {image: "hello:1.0", ports: ["2222:8080"]}}`,
	})
	listen := func() (stop func()) {
		cmd := c.host.Command(t.Context(), "busybox", "httpd", "-f", "-p", "2222", "-h", t.TempDir())
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		stop = sync.OnceFunc(func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait() // it reports the signal
		})
		t.Cleanup(stop)
		c.awaitOutput(t, []string{"ss", "-ltn"}, ":2222")
		return stop
	}
	stop := listen()
	c.up(t)
	c.awaitOutput(t, []string{c.bin, "get", "events", "-A"}, "2222/TCP is already in use by busybox")
	if running := c.containers(t); len(running) > 0 {
		t.Errorf("the service has started: %v", running)
	}
	out, _ := c.try("status")
	t.Log(out)
	stop()
	c.converge(t, c.head(t))

	listen()
	c.eventually(t, "health names the program", func() error {
		out, _ := c.try("health")
		return findLine(out, "2222/TCP", "busybox")
	})
}
