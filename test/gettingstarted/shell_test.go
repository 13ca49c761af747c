//go:build integration

package gettingstarted

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// hangTimeout only guards against hangs. It is longer than the timeouts of hack/demo.sh, which explain more.
const hangTimeout = 5 * time.Minute

// shell is a Bash on a test host. It keeps its variables and working directory from one command to the next.
type shell struct {
	cmd        *exec.Cmd
	stdin      io.Writer
	statuses   *bufio.Reader // the exit status of each command, one a line
	outputFile string
}

// startShell starts a shell in dir. It has only the variables that keep its commands on the host, and those in env.
func startShell(t *testing.T, host *testhost.Host, dir string, env ...string) *shell {
	t.Helper()
	return startShellWith(t, host.Command(t.Context(), "bash"), host, dir, env...)
}

// startShellWith is like startShell, for a command that ends by running Bash.
func startShellWith(t *testing.T, cmd *exec.Cmd, host *testhost.Host, dir string, env ...string) *shell {
	t.Helper()
	cmd.Dir = dir
	cmd.Env = append([]string{
		"PATH=" + os.Getenv("PATH"),
		"HOME=" + homeDir(host),
		"DOCKER_HOST=" + host.DockerHost(),
		"MAINSTAY_DATA_DIR=" + dataDir(host),
		"MAINSTAY_NODE_NAME=node1",
		// The test must not depend on the free disk and memory of the machine.
		"MAINSTAY_EVICTION_HARD=",
		"MAINSTAY_IMAGE_GC_HIGH_THRESHOLD=100",
		"GIT_CONFIG_NOSYSTEM=1",
		"GIT_AUTHOR_NAME=you",
		"GIT_COMMITTER_NAME=you",
		"EMAIL=you@example.com",
	}, env...)
	stdin, err := cmd.StdinPipe()
	must(t, err)
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, os.MkdirAll(homeDir(host), 0o755))
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context has killed it
	return &shell{
		cmd:        cmd,
		stdin:      stdin,
		statuses:   bufio.NewReader(stdout),
		outputFile: filepath.Join(host.Dir, "output"),
	}
}

// homeDir stands in for /root.
func homeDir(host *testhost.Host) string { return filepath.Join(host.Dir, "root") }

// dataDir stands in for /var/lib/mainstay.
func dataDir(host *testhost.Host) string { return filepath.Join(host.Dir, "mainstay") }

// run runs a command, and returns its exit status and its combined output.
func (s *shell) run(t *testing.T, text string) (status int, output string) {
	t.Helper()
	guard := time.AfterFunc(hangTimeout, func() { _ = s.cmd.Process.Kill() })
	defer guard.Stop()
	_, err := fmt.Fprintf(s.stdin, "{ %s\n} >%q 2>&1 </dev/null; echo $?\n", text, s.outputFile)
	must(t, err)
	_, err = fmt.Fscanln(s.statuses, &status)
	printed, _ := os.ReadFile(s.outputFile) // missing after a syntax error, which is reported below
	if err != nil {
		t.Fatalf("$ %s\n%s\nthe shell exited, or the command hung for %s: %v", text, printed, hangTimeout, err)
	}
	return status, strings.TrimRight(string(printed), "\n")
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
