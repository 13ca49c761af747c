//go:build integration

package docker

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func TestSessions(t *testing.T) {
	f := sharedFixture(t)
	p := pod("web", "sh", "-c", "echo out; echo err >&2; httpd -p 127.0.0.1:8080 -h /etc; exec cat")
	p.Spec.Containers[0].Stdin = true
	id := f.run(t, p).ID
	t.Run("attach", func(t *testing.T) { f.testAttach(t, id) }) // first: it waits until the container is ready
	t.Run("exec", func(t *testing.T) { f.testExec(t, id) })
	t.Run("work outlives its session", func(t *testing.T) { f.testAbandonedExec(t, id) })
	t.Run("dial", func(t *testing.T) {
		conn, err := f.DialPod(t.Context(), p.UID, 8080)
		check(t, err)
		defer conn.Close()
		fmt.Fprint(conn, "GET /hosts HTTP/1.0\r\n\r\n")
		if got, _ := io.ReadAll(conn); !strings.Contains(string(got), "localhost") {
			t.Errorf("the server on the Pod's loopback answered %q", got)
		}
	})
	t.Run("one stream of the log", func(t *testing.T) {
		if got := f.logOf(t, id, runtime.Stderr); got != "err\n" {
			t.Errorf("stderr = %q", got)
		}
	})
	t.Run("debug", func(t *testing.T) { f.testDebug(t, p, id) })
}

func (f *fixture) logOf(t *testing.T, id string, stream runtime.Stream) string {
	log, err := f.Logs(t.Context(), id, runtime.LogOptions{Stream: stream})
	check(t, err)
	defer log.Close()
	text, err := io.ReadAll(log)
	check(t, err)
	return string(text)
}

// runUntilOutput runs a session with some input, and abandons it once it has printed a line that contains want.
func runUntilOutput(t *testing.T, input, want string, session func(context.Context, runtime.Streams) error) {
	t.Helper()
	ctx, leave := context.WithCancel(t.Context())
	open, end := io.Pipe()
	defer end.Close()
	out, in := io.Pipe()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		typed := io.MultiReader(strings.NewReader(input), open)
		in.CloseWithError(session(ctx, runtime.Streams{Stdin: typed, Stdout: in}))
	}()
	lines := bufio.NewScanner(out)
	for !strings.Contains(lines.Text(), want) {
		if !lines.Scan() {
			t.Errorf("the session ended without %q: %v", want, lines.Err())
			break
		}
	}
	leave()
	out.Close()
	<-ended
}

func (f *fixture) testAttach(t *testing.T, id string) {
	attach := func(ctx context.Context, s runtime.Streams) error { return f.Attach(ctx, id, s) }
	runUntilOutput(t, "ping\n", "ping", attach)
}

func (f *fixture) testExec(t *testing.T, id string) {
	var out, errs bytes.Buffer
	streams := runtime.Streams{Stdin: strings.NewReader("in"), Stdout: &out, Stderr: &errs}
	code, err := f.ExecSession(t.Context(), id, commandOf("sh", "-c", "cat; echo oh >&2; exit 3"), streams)
	if code != 3 || err != nil || out.String() != "in" || errs.String() != "oh\n" {
		t.Errorf("code %d, stdout %q, stderr %q, %v", code, out.String(), errs.String(), err)
	}
	streams = runtime.Streams{OnEnter: func() { t.Error("a command that did not start has entered the container") }}
	if _, err := f.ExecSession(t.Context(), id, commandOf("nosuch"), streams); !errors.Is(err, runtime.ErrNotStarted) {
		t.Errorf("a program that the image lacks: %v", err)
	}
	entered := 0
	streams.OnEnter = func() { entered++ }
	code, err = f.ExecSession(t.Context(), id, commandOf("sh", "-c", "exit 127"), streams)
	if code != 127 || err != nil || entered != 1 {
		t.Errorf("a shell that fails: code %d, %v, entered %d times", code, err, entered)
	}
	ctx, leave := context.WithTimeout(t.Context(), hangGuard)
	defer leave()
	_, err = f.ExecSession(ctx, id, commandOf("sleep", "1000"), runtime.Streams{OnEnter: leave})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("a silent command is not noticed while it runs: %v", err)
	}
	sizes := make(chan runtime.TerminalSize, 1)
	sizes <- runtime.TerminalSize{Width: 132, Height: 43}
	runUntilOutput(t, "", "43 132", func(ctx context.Context, s runtime.Streams) error {
		s.TTY, s.Sizes = true, sizes
		_, err := f.ExecSession(ctx, id, commandOf("sh", "-c", "for i in $(seq 600); do stty size; sleep .05; done"), s)
		return err
	})
}

// P18: a command and its background job finish after the client has gone and the agent has restarted, also if they
// write more output than a pipe holds.
func (f *fixture) testAbandonedExec(t *testing.T, id string) {
	const script = `work() { until [ -e $0.go ]; do sleep .05; done; seq 100000 && touch $0.$1; }
work background & echo started; work foreground; wait`
	const await = `touch $0.go; until [ -e $0.background -a -e $0.foreground ]; do sleep .05; done`
	for prefix, hasTerminal := range map[string]bool{"/pipe": false, "/terminal": true} {
		runUntilOutput(t, "", "started", func(ctx context.Context, s runtime.Streams) error {
			s.TTY = hasTerminal
			_, err := f.ExecSession(ctx, id, commandOf("sh", "-c", script, prefix), s)
			return err
		})
		check(t, f.reopen(t).CleanUpSessions(t.Context()))
		if _, _, err := f.Probe(t.Context(), id, []string{"sh", "-c", await, prefix}, hangGuard); err != nil {
			t.Errorf("%s: the work did not finish: %v", prefix, err)
		}
	}
}

func (f *fixture) testDebug(t *testing.T, p *corev1.Pod, target string) {
	config := runtime.DebugConfig{Target: target}
	config.Pod = p
	config.Container = &corev1.Container{Name: "debugger", Image: busybox}
	config.Command = []string{"sh", "-c", "cat /proc/1/comm; exit 5"}
	id, err := f.StartDebug(t.Context(), config)
	check(t, err)
	code, err := f.WaitDebug(t.Context(), id)
	if got := f.logOf(t, id, ""); code != 5 || err != nil || got != "cat\n" {
		t.Errorf("code %d, %v, and process 1 is %q", code, err, got)
	}
	ctx, cancel := context.WithTimeout(t.Context(), hangGuard)
	defer cancel()
	if err := f.Attach(ctx, id, runtime.Streams{}); !errors.Is(err, runtime.ErrExited) {
		t.Errorf("attach to a container that has exited: %v", err)
	}
	if listed := f.listedPod(t, f.Runtime, p).Containers; len(listed) != 1 {
		t.Errorf("the Pod has %d containers, want only its own", len(listed))
	}
	check(t, f.reopen(t).CleanUpSessions(t.Context()))
	if _, err := f.engine.Inspect(t.Context(), id); err == nil {
		t.Error("the debug container is left after a restart")
	}
}

func commandOf(args ...string) runtime.Command { return runtime.Command{Args: args} }
