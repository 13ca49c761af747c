//go:build integration

package e2e

import (
	"bufio"
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

func TestLogsAreShippedAsTheManualSays(t *testing.T) {
	t.Parallel()
	const manual = "docs/operations/monitoring.md"
	var daemon struct {
		Options map[string]string `json:"log-opts"`
	}
	check(t, json.Unmarshal([]byte(codeBlock(t, manual, `\{"log-opts"`)), &daemon))
	c := newCluster(t, defaultSettings())
	c.host.BusyboxImage(t, "busybox:1")
	c.host.StopEngine(t)
	c.host.StartEngine(t, "--log-opt", "labels="+daemon.Options["labels"])
	c.up(t)

	there, err := netns.GetFromPath(c.host.NetNS)
	check(t, err)
	defer there.Close()
	var collector net.Listener
	testhost.InNetNS(t, there, func() { collector, err = net.Listen("tcp", "127.0.0.1:514") })
	check(t, err)
	defer collector.Close()
	dataRoot := c.mustDocker(t, "info", "--format", "{{.DockerRootDir}}")
	config := strings.NewReplacer("/var/lib/docker", dataRoot, "logs.example.com", "127.0.0.1")
	c.startRsyslog(t, config.Replace(codeBlock(t, manual, `module\(load="imfile"`)))

	c.converge(t, c.commit(t, "release 1", chattyProject(1, "exec sleep 1000")))
	deadline := time.Now().Add(patience)
	check(t, collector.(*net.TCPListener).SetDeadline(deadline))
	conn, err := collector.Accept()
	check(t, err)
	defer conn.Close()
	check(t, conn.SetDeadline(deadline))
	lines := bufio.NewScanner(conn)
	for lines.Scan() {
		if strings.Contains(lines.Text(), "release-1-line-5000") {
			check(t, findLine(lines.Text(), `"mainstay.dev/namespace":"shop"`, `"mainstay.dev/container":"web"`))
			return
		}
	}
	t.Fatalf("the last line has not arrived: %v", lines.Err())
}

// startRsyslog runs rsyslog on the host until the test ends.
func (c *cluster) startRsyslog(t *testing.T, config string) {
	dir := t.TempDir()
	file := filepath.Join(dir, "rsyslog.conf")
	check(t, os.WriteFile(file, []byte(`global(workDirectory="`+dir+`")`+"\n"+config), 0o600))
	rsyslog := c.host.Command(t.Context(), "rsyslogd", "-n", "-iNONE", "-f", file)
	rsyslog.Stderr = t.Output()
	check(t, rsyslog.Start())
	t.Cleanup(func() { _ = rsyslog.Wait() }) // the end of the test has killed it
}
