//go:build integration

package gettingstarted

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

const (
	module = "github.com/mainstay-cluster/mainstay"

	retryInterval = 500 * time.Millisecond
)

// readOnly matches the commands that only show the state of the cluster. They are retried until they show what the page
// does, because a reader types more slowly than the test: an old Pod, for example, may still be terminating.
var readOnly = regexp.MustCompile(`^(mainstay (status|health|ps|get|describe|history|logs|events|top|plan|alerts$|` +
	`server list|backup (list|restore))|kubectl get|grep|curl (-u \S+ |-\w+ )?http)`)

// retryTimeout guards against hangs. Lower it to find many outdated lines in one run.
var retryTimeout = flag.Duration("retry-timeout", 3*time.Minute, "how long to retry a command that only reads")

var binaries testhost.Binaries

func TestMain(m *testing.M) {
	defer binaries.Remove()
	m.Run()
}

func TestDemo(t *testing.T) {
	t.Parallel()
	s := newDemoSession(t)
	s.runAll(t, demoCommands(t))
}

func TestDemoCanBeRepeated(t *testing.T) {
	t.Parallel()
	s := newDemoSession(t)
	const countCommits = "git -C .demo/repo rev-list --count HEAD"
	s.runAll(t, []command{
		{Text: "make demo"},
		{Text: countCommits, Output: []string{"1"}},

		// Uncommitted changes are neither committed nor lost.
		{Text: "echo '# mine' >>.demo/repo/compose.yaml"},
		{Text: "make demo", Output: []string{"http://shop-pr-1.preview.localhost responds with: …"}},
		{Text: countCommits, Output: []string{"1"}},
		{Text: "git -C .demo/repo diff", Output: []string{"+# mine"}},

		// Nothing is left, although the preview was still running.
		{Text: "make demo-stop"},
		{Text: "! { docker ps -aq; docker images -q --filter label=mainstay.dev/cluster; ss -Hltn; } | grep ."},
	})
}

// session is a reader's terminal on a test host.
type session struct {
	host  *testhost.Host
	shell *shell
}

// newDemoSession starts a session in a copy of the files that `make demo` uses. The binary is already built there, and
// no packages are installed.
func newDemoSession(t *testing.T) *session {
	t.Helper()
	mainstay := binaries.Build(t, module+"/cmd/mainstay")
	host := testhost.New(t)
	clone := filepath.Join(host.Dir, "clone")
	for _, dir := range []string{"examples", "hack"} {
		must(t, os.CopyFS(filepath.Join(clone, dir), os.DirFS(filepath.Join(root, dir))))
	}
	must(t, os.WriteFile(filepath.Join(clone, "hack/prerequisites.sh"), []byte("#!/bin/sh\n"), 0o755))
	host.Run(t, "cp", root+"/Makefile", root+"/go.mod", root+"/go.sum", clone)
	host.Run(t, "install", "-D", mainstay, filepath.Join(clone, "bin/mainstay"))

	env := []string{"GO=true"}                               // turns the Makefile's `$(GO) build` into a no-op
	for _, name := range []string{"GOCACHE", "GOMODCACHE"} { // for examples/hello; by default they depend on $HOME
		value, err := exec.Command("go", "env", name).Output()
		must(t, err)
		env = append(env, name+"="+strings.TrimSpace(string(value)))
	}
	return &session{host: host, shell: startShell(t, host, clone, env...)}
}

// runAll runs the commands in order, and reports each mismatch. It stops the test only if a command that later ones
// depend on has an unexpected exit status.
func (s *session) runAll(t *testing.T, commands []command) {
	t.Helper()
	for _, c := range commands {
		switch reason := c.skipReason(); {
		case reason != "":
			t.Logf("%s: not running %q: %s", c.Position, c.Text, reason)
		case c.File != "":
			s.edit(t, c)
		case c.Saved != "":
			s.runWithEditor(t, c)
		case strings.HasPrefix(c.Text, killCommand):
			s.kill(t, c)
		default:
			s.run(t, c)
		}
	}
}

func (s *session) run(t *testing.T, c command) {
	t.Helper()
	text := strings.ReplaceAll(c.Text, "/var/lib/mainstay", dataDir(s.host))
	for deadline := time.Now().Add(*retryTimeout); ; time.Sleep(retryInterval) {
		status, output := s.shell.run(t, text)
		output = strings.ReplaceAll(output, homeDir(s.host), "/root")
		err := c.check(status, output)
		if err == nil {
			t.Logf("%s\n$ %s\n%s", c.Position, c.Text, output)
			return
		}
		if readOnly.MatchString(c.Text) && time.Now().Before(deadline) {
			continue
		}
		t.Errorf("%s: %v\n\n$ %s\n%s", c.Position, err, c.Text, output)
		if status != c.wantStatus() && !readOnly.MatchString(c.Text) {
			t.FailNow() // later commands depend on this one
		}
		return
	}
}

const killCommand = "kill -9 "

// kill runs a killCommand, and waits until all threads of the process have exited. Until then, it holds its ports and
// may create files. A zombie counts as gone, because init may be slow to reap it.
func (s *session) kill(t *testing.T, c command) {
	t.Helper()
	const await = `while grep -qsv ') Z ' /proc/$killed/task/*/stat; do sleep 0.1; done`
	s.run(t, command{Position: c.Position, Text: "killed=" + strings.TrimPrefix(c.Text, killCommand)})
	s.run(t, c)
	s.run(t, command{Position: c.Position, Text: await})
}
