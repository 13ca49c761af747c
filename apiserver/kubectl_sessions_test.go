//go:build integration

package apiserver_test

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestKubectlDebug(t *testing.T) {
	t.Parallel()
	c := startShellCluster(t)
	before := c.await("runs", podstatus.PodReady).Status.ContainerStatuses[0]
	stdout, stderr, code := c.kubectlWithInput("ls\n",
		"debug", "-i", "web", "--image=tools:1", "--target=main", "-c=shell", "--profile=general")
	if !strings.HasSuffix(stdout, "ls\n") || code != 0 || !strings.Contains(stderr, "runs without SYS_PTRACE") {
		t.Fatalf("code %d, stdout %q, stderr %q", code, stdout, stderr)
	}
	after := c.await("has no running debug container", func(p *corev1.Pod) bool {
		return p.Status.EphemeralContainerStatuses[0].State.Terminated != nil
	})
	if now := after.Status.ContainerStatuses[0]; now.ContainerID != before.ContainerID || !now.Ready {
		t.Errorf("the Pod's own container is now %+v", now)
	}
	if !strings.Contains(after.Status.Message, "debug by ada") {
		t.Errorf("the Pod's message is %q", after.Status.Message)
	}
	c.mustKubectl("debug", "web", "--image=tools:1", "-c=once", "--", "echo", "seen")
	c.await("has run a second one", func(p *corev1.Pod) bool {
		all := p.Status.EphemeralContainerStatuses
		return len(all) == 2 && all[1].State.Terminated != nil
	})
	if got := c.mustKubectl("logs", "web", "-c=once"); got != "seen\n" {
		t.Errorf("log of the debug container = %q", got)
	}
	for _, args := range [][]string{{"debug", "web", "--copy-to=other"}, {"debug", "node/n1"}} {
		_, stderr, _ := c.runKubectl(append(args, "--image=tools:1")...)
		if !strings.Contains(stderr, "would create a Pod") {
			t.Errorf("kubectl %v: %s", args, stderr)
		}
	}
}

func TestDebugShowsOutputOfContainerThatExitsDuringAttach(t *testing.T) {
	t.Parallel()
	c := startShellCluster(t)
	c.beforeAttach.Store(new(func() {
		p := c.await("has a debug container", func(p *corev1.Pod) bool {
			return len(p.Status.EphemeralContainerStatuses) > 0
		})
		c.engine.Kill(strings.TrimPrefix(p.Status.EphemeralContainerStatuses[0].ContainerID, "docker://"), 0)
	}))
	stdout, stderr, code := c.kubectlWithInput("", "debug", "-i", "web", "--image=tools:1", "-c=d",
		"--profile=baseline", "--", "sh", "-c", "echo hello; sleep 100000")
	if stdout != "hello\n" || code != 0 || !strings.Contains(stderr, "container d has exited") {
		t.Errorf("code %d, stdout %q, stderr %q", code, stdout, stderr)
	}
}

func TestExecAndDebugExplainStartFailures(t *testing.T) {
	t.Parallel()
	c := startShellCluster(t)
	for _, tc := range []struct{ command, want, cause string }{
		{"exec web -- /nonexistent", `"/nonexistent" did not start`, "kubectl debug -it -n default web"},
		{"debug -i web -c=a --image=tolls:1", "debug container a did not start: ", "tolls:1"},
		{"logs web -c=a", "debug container a did not start: ", "tolls:1"},
		{"attach web -c=a", "debug container a did not start: ", "tolls:1"},
		{"debug -i web -c=b --image=tools:1 -- /nonexistent", "debug container b did not start: ", "no such file"},
	} {
		_, stderr, code := c.kubectlWithInput("", strings.Fields(tc.command)...)
		if _, why, _ := strings.Cut(stderr, tc.want); code == 0 || !strings.Contains(why, tc.cause) {
			t.Errorf("kubectl %s: code %d, %s", tc.command, code, stderr)
		}
	}
	// The status with the debug containers is newer than the exec.
	if p := c.await("runs", podstatus.PodReady); p.Status.Message != "" {
		t.Errorf("after an exec that did not start, the Pod says %q", p.Status.Message)
	}
}

// expectUpgrade checks that kubectl has not fallen back to another transport.
func (c *shellCluster) expectUpgrade(transport string) {
	c.t.Helper()
	if got := fmt.Sprint(c.upgrade.Load()); !strings.HasPrefix(strings.ToLower(got), strings.ToLower(transport)) {
		c.t.Errorf("the connection was upgraded to %s, want %s", got, transport)
	}
}

// kubectlWithInput runs kubectl with input, and returns its outputs and exit code.
func (c *shellCluster) kubectlWithInput(input string, args ...string) (stdout, stderr string, code int) {
	cmd := c.kubectl(args...)
	var out, errs bytes.Buffer
	cmd.Stdin = strings.NewReader(input)
	cmd.Stdout, cmd.Stderr = &out, &errs
	_ = cmd.Run() // the exit code tells
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

var transports = []string{"WebSocket", "SPDY"}

func TestKubectlExecAndAttach(t *testing.T) {
	t.Parallel()
	c := startShellCluster(t)
	large := strings.Repeat("0123456789abcde\n", 1<<16)
	for _, transport := range transports {
		c.noWebSocket.Store(transport == "SPDY")
		for name, tc := range map[string]struct {
			args                  []string
			input, stdout, stderr string
			code                  int
		}{
			"exit code": {
				args:   []string{"exec", "web", "--", "sh", "-c", "echo hi; exit 3"},
				stdout: "hi\n",
				stderr: "exit code 3",
				code:   3,
			},
			"end of input": {args: []string{"exec", "-i", "web", "--", "cat"}, input: large, stdout: large},
			"stderr":       {args: []string{"exec", "web", "--", "warn", "oh", "no"}, stderr: "oh no\n"},
			"attach":       {args: []string{"attach", "-i", "web"}, input: "ping\n", stdout: "ping\n"},
		} {
			stdout, stderr, code := c.kubectlWithInput(tc.input, tc.args...)
			c.expectUpgrade(transport)
			if stdout != tc.stdout || !strings.Contains(stderr, tc.stderr) || code != tc.code {
				t.Errorf("%s, %s: code %d, stdout %.40q, stderr %q", transport, name, code, stdout, stderr)
			}
		}
	}
	if got := c.mustKubectl("cp", "testdata/web.yaml", "web:/tmp"); !strings.Contains(got, "kind: Deployment") {
		t.Errorf("tar has not received the file: %q", got)
	}
	c.await("is modified", func(p *corev1.Pod) bool { return strings.Contains(p.Status.Message, "attach by ada") })
	want := "container main differs from its image: "
	got := c.mustKubectl("describe", "pod", "web")
	if !strings.Contains(got, want) || !strings.Contains(got, "exec by ada") {
		t.Errorf("describe does not say %q:\n%s", want, got)
	}
	before := c.await("runs", podstatus.PodReady)
	c.engine.Kill(strings.TrimPrefix(before.Status.ContainerStatuses[0].ContainerID, "docker://"), 1)
	c.await("has a fresh container", func(p *corev1.Pod) bool {
		return !strings.Contains(fmt.Sprint(p.Status), "differs")
	})
}

func TestKubectlPortForward(t *testing.T) {
	c := startShellCluster(t)
	for _, transport := range transports {
		c.noWebSocket.Store(transport == "SPDY")
		t.Run(transport, func(t *testing.T) {
			port := fmt.Sprint(":", runtimetest.EchoPort)
			expect := c.followKubectl("port-forward", "--address=127.0.0.1", "web", port)
			address := regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(expect("Forwarding from"))
			c.expectUpgrade(transport)
			for range 2 {
				conn, err := net.Dial("tcp", address)
				if err != nil {
					t.Fatal(err)
				}
				fmt.Fprintln(conn, "ping")
				got, err := bufio.NewReader(conn).ReadString('\n')
				conn.Close()
				if got != "ping\n" {
					t.Errorf("%q, %v", got, err)
				}
			}
		})
	}
}

func TestOldAgentIsNamedInError(t *testing.T) {
	t.Parallel()
	old := agentFunc(func(r *http.Request) (*http.Response, error) {
		if strings.HasPrefix(r.URL.Path, nodeproto.PathLogs) {
			return httpResponse(http.StatusOK, strings.NewReader("both streams\n")), nil
		}
		return httpResponse(http.StatusNotFound, strings.NewReader("404 page not found\n")), nil
	})
	s := serve(t, apiserver.Config{Agents: old}, shopWith(pod("default", "web", "n1"))...)
	statetest.Put(t, s.store, shellRoles()...)
	for _, args := range [][]string{{"exec", "web", "--", "ls"}, {"get", "--raw", shellPath + "/log?stream=Stderr"}} {
		if _, stderr, _ := s.runKubectl(args...); !strings.Contains(stderr, "the agent of node n1 is too old") {
			t.Errorf("kubectl %s: %s", args[0], stderr)
		}
	}
}
