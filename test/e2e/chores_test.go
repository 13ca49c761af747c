//go:build integration

package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// chattyProject prints 5 000 lines, and then runs a script.
func chattyProject(release int, script string) map[string]string {
	const format = `services:
  web:
    image: busybox:1
    restart: unless-stopped
    init: true
    environment: {RELEASE: "%d"}
    volumes: [data:/data]
    command: [sh, -c, "seq 5000 | sed s/^/release-$$RELEASE-line-/; %s"]
volumes: {data: {}}
`
	return map[string]string{"shop/compose.yaml": fmt.Sprintf(format, release, script)}
}

func TestComposeServiceIsRepairedFromAFreshContainer(t *testing.T) {
	t.Parallel()
	c := newCluster(t, defaultSettings())
	c.host.BusyboxImage(t, "busybox:1")
	c.up(t)
	c.commit(t, "release 1", chattyProject(1, "test -e /data/repaired && exec sleep 1000"))
	eventually(t, "the service crashes", func() error {
		out, _ := c.try("status") // it fails while the cluster is unhealthy
		return findLine(out, "keeps crashing")
	})

	const repair = "touch /data/repaired; echo $RELEASE; id -u"
	if got := c.mainstay(t, "exec", "--fresh", "-n", "shop", "web", "--", "sh", "-c", repair); got != "1\n0\n" {
		t.Errorf("the one-off command has printed %q", got)
	}
	eventually(t, "a command runs in the service as another user", func() error {
		out, err := c.try("exec", "--user", "postgres", "-n", "shop", "web", "--", "id", "-u")
		if err != nil {
			return err
		}
		return findLine(out, "999")
	})
	_, err := c.try("exec", "--fresh", "-n", "shop", "web", "--", "sh", "-c", "exit 7")
	if err == nil || !strings.Contains(err.Error(), "exit status 7") {
		t.Errorf("got %v, want the command's exit code", err)
	}
	eventually(t, "the one-off containers are gone", func() error {
		if left := c.mustDocker(t, "ps", "--all", "--quiet", "--filter", "name=one-off"); left != "" {
			return fmt.Errorf("got %s", left)
		}
		return nil
	})
	c.awaitOutput(t, []string{c.bin, "get", "events", "-n", "shop"}, "OneOff", "in a copy of container web")
}

func TestComposeDeploySaysThatItEndsSessions(t *testing.T) {
	t.Parallel()
	c := newCluster(t, defaultSettings())
	c.host.BusyboxImage(t, "busybox:1")
	c.up(t)
	c.converge(t, c.commit(t, "release 1", chattyProject(1, "exec sleep 1000")))
	ended := make(chan error)
	for _, flag := range []string{"--fresh=false", "--fresh=true"} {
		go func() {
			script := "touch /data/in" + flag + "; exec sleep 999"
			_, err := c.try("exec", flag, "-n", "shop", "web", "--", "sh", "-c", script)
			ended <- err
		}()
		c.awaitOutput(t, []string{c.bin, "exec", "-n", "shop", "web", "--", "ls", "/data"}, flag)
	}
	c.converge(t, c.commit(t, "release 2", chattyProject(2, "exec sleep 1000")))
	for range 2 {
		if err := <-ended; err == nil || !strings.Contains(oneLine(err.Error()), "is being replaced or removed") {
			t.Errorf("got %v, want the reason", err)
		}
	}
}

func TestComposeLogsSpanDeploys(t *testing.T) {
	t.Parallel()
	c := newCluster(t, defaultSettings())
	c.host.BusyboxImage(t, "busybox:1")
	c.up(t)
	var want strings.Builder
	for release := 1; release <= 3; release++ {
		c.converge(t, c.commit(t, fmt.Sprint("release ", release), chattyProject(release, "exec sleep 1000")))
		for line := 1; line <= 5000; line++ {
			fmt.Fprintf(&want, "release-%d-line-%d\n", release, line)
		}
	}
	eventually(t, "the log has all lines of all releases", func() error {
		got, err := c.try("logs", "web", "-n", "shop", "--since", "1d")
		if err == nil && got != want.String() {
			err = fmt.Errorf("got %d lines: %.100s", strings.Count(got, "\n"), got)
		}
		return err
	})
	marks, err := c.run("sh", "-c", c.bin+" logs web -n shop --since 1d 2>&1 >/dev/null")
	check(t, err)
	check(t, findLine(marks, "--- ", "commit "+c.head(t)[:7], "release 3"))
}
