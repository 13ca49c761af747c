//go:build integration

package e2e

import (
	"fmt"
	"testing"
)

// journalProject has a service that needs a second to save its data, and serves the record of its starts and stops.
const journalProject = `services:
  db:
    image: busybox:1
    command:
      - sh
      - -c
      - trap 'sleep 1; echo saved >>/d/log; exit' TERM; echo started >>/d/log; httpd -f -h /d & wait
    pre_stop: [{command: [sh, -c, echo hook >>/d/log]}]
    stop_grace_period: 1m
    ports: ["18080:80"]
    volumes: [data:/d]
    labels:
      traefik.enable: "true"
      traefik.http.routers.db.rule: Host("db.example")
volumes:
  data:
`

func TestP13ServiceSavesItsDataInCleanupAndChangeOfStorageDriver(t *testing.T) {
	t.Parallel()
	c := newCluster(t, map[string]string{"mainstay.yaml": aCluster, "shop/compose.yaml": journalProject})
	c.host.BusyboxImage(t, "busybox:1")
	awaitJournal := func(want string) {
		t.Helper()
		for _, port := range []int{18080, 80} {
			url := fmt.Sprintf("http://%s:%d/log", c.host.IP, port)
			eventually(t, url+" has "+want, func() error {
				got, err := c.run("busybox", "wget", "-qO-", "-Y", "off", "--header", "Host: db.example", url)
				if err == nil && oneLine(got) != want {
					t.Fatalf("the volume has %q, want %q", oneLine(got), want)
				}
				return err
			})
		}
	}
	c.up(t)
	awaitJournal("started")

	c.stop(t)
	c.mainstay(t, "cleanup", "--data-dir", c.data, "--docker-host", c.host.DockerHost())
	c.up(t)
	awaitJournal("started hook saved started")

	c.host.StopEngine(t)
	c.host.StartEngine(t, "--storage-driver", "vfs")
	c.host.BusyboxImage(t, "busybox:1")
	eventually(t, "a new container runs", func() error {
		_, err := c.try("exec", "shop/db", "--", "true")
		return err
	})
	awaitJournal("started hook saved started saved started")
	if routers, err := c.docker(t, "ps", "-qf", "label=mainstay.dev/router"); err != nil || routers == "" {
		t.Errorf("the engine lists no router: %v", err)
	}
}
