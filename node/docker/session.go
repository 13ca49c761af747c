package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	dockertypes "github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// sessionMark is like probeMark, for the processes of a person's session.
	sessionMark = "MAINSTAY_SESSION="
	// detachKeys is a sequence that nobody types. The engine's default begins with ctrl-p, which shells need.
	detachKeys = "ctrl-@,ctrl-_,ctrl-@,ctrl-^"
)

// ExecSession implements runtime.Sessions.
func (r *Runtime) ExecSession(ctx context.Context, id string, command []string, s runtime.Streams) (int, error) {
	mark := strings.Join([]string{id, r.self, strconv.FormatInt(r.execs.Add(1), 10)}, ".")
	limited, cancel := within(ctx, changeTimeout, "create exec")
	defer cancel()
	created, err := r.cli().ContainerExecCreate(limited, id, container.ExecOptions{
		Cmd:          command,
		Env:          sessionEnv(mark, s),
		Tty:          s.TTY,
		AttachStdin:  s.Stdin != nil,
		AttachStdout: true,
		AttachStderr: true,
		DetachKeys:   detachKeys,
	})
	if err != nil {
		return 0, fmt.Errorf("exec in container %s: %w", id, because(limited, err))
	}
	enter := sync.OnceFunc(s.Enter)
	ended, err := r.runSession(ctx, created.ID, s, enter)
	ctx = context.WithoutCancel(ctx)
	if err != nil {
		ended = r.awaitStart(ctx, created.ID)
	}
	if !ended.Running && ended.Pid == 0 && ended.ExitCode != 0 { // the engine has written the reason to the output
		return 0, runtime.ErrNotStarted
	}
	enter()
	ended.ExecID = created.ID
	if err := r.endExec(ctx, id, func(p *process) bool { return p.value(sessionMark) == mark }, ended); err != nil {
		r.config.Log.Warn("processes of a session may still run in its container", "container", id, "err", err)
	}
	if err != nil {
		return 0, fmt.Errorf("exec in container %s: %w", id, err)
	}
	return ended.ExitCode, nil
}

func sessionEnv(mark string, s runtime.Streams) []string {
	if s.TTY {
		return []string{sessionMark + mark, "TERM=xterm"}
	}
	return []string{sessionMark + mark}
}

// runSession starts a command and serves its streams until it has exited or ctx ends. If it sees the command's
// process, it calls started.
func (r *Runtime) runSession(
	ctx context.Context, execID string, s runtime.Streams, started func(),
) (container.ExecInspect, error) {
	conn, err := r.cli().ContainerExecAttach(ctx, execID, container.ExecAttachOptions{Tty: s.TTY})
	if err != nil {
		return container.ExecInspect{}, err
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watching.Go(func() {
		_, err := r.awaitExec(ctx, execID, func(e container.ExecInspect) bool { return e.Pid != 0 })
		if err == nil || ctx.Err() == nil { // if the engine does not tell, the process may exist
			started()
		}
	})
	resize := func(ctx context.Context, size container.ResizeOptions) error {
		return r.cli().ContainerExecResize(ctx, execID, size)
	}
	if err := serveStreams(ctx, conn, s, resize); err != nil {
		return container.ExecInspect{}, err
	}
	return r.awaitExec(ctx, execID, func(e container.ExecInspect) bool { return !e.Running })
}

// awaitStart waits briefly for the process of an abandoned command. The engine starts it even if the client has gone,
// and it can only be killed once it exists.
func (r *Runtime) awaitStart(ctx context.Context, execID string) container.ExecInspect {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	started := func(e container.ExecInspect) bool { return e.Pid != 0 || !e.Running }
	last, _ := r.awaitExec(ctx, execID, started) // without a pid, the processes are still found by their mark
	return last
}

// awaitExec polls the state of a command until done returns true.
func (r *Runtime) awaitExec(
	ctx context.Context, execID string, done func(container.ExecInspect) bool,
) (container.ExecInspect, error) {
	for wait := time.Millisecond; ; wait = min(2*wait, maxExecWait) {
		inspected, err := r.inspectExec(ctx, execID)
		if err != nil || done(inspected) {
			return inspected, err
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return inspected, context.Cause(ctx)
		}
	}
}

// Attach implements runtime.Sessions.
func (r *Runtime) Attach(ctx context.Context, id string, s runtime.Streams) error {
	conn, err := r.cli().ContainerAttach(ctx, id, container.AttachOptions{
		Stream:     true,
		Stdin:      s.Stdin != nil,
		Stdout:     true,
		Stderr:     true,
		DetachKeys: detachKeys,
	})
	if err != nil {
		return fmt.Errorf("attach to container %s: %w", id, err)
	}
	defer conn.Close()
	// The engine also attaches to a container that has ended, and then waits for its next start. Only a container that
	// still runs after the attach is sure to end the output.
	inspected, err := r.inspect(ctx, id)
	if err != nil {
		return err
	}
	if !inspected.State.Running {
		return runtime.ErrEnded
	}
	s.Enter()
	s.TTY = inspected.Config.Tty // the container decides whether its output is framed
	resize := func(ctx context.Context, size container.ResizeOptions) error {
		return r.cli().ContainerResize(ctx, id, size)
	}
	if err := serveStreams(ctx, conn, s, resize); err != nil {
		return fmt.Errorf("attach to container %s: %w", id, err)
	}
	return nil
}

// resizer sets the size of a process's terminal.
type resizer func(context.Context, container.ResizeOptions) error

// serveStreams copies between a session and the engine until the output or ctx ends. It closes conn.
func serveStreams(ctx context.Context, conn dockertypes.HijackedResponse, s runtime.Streams, resize resizer) error {
	var resizing sync.WaitGroup
	defer resizing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer conn.Close()
	defer context.AfterFunc(ctx, conn.Close)() // a hijacked connection ignores ctx
	resizing.Go(func() { followSizes(ctx, s.Sizes, resize) })
	if s.Stdin != nil {
		go func() { // ends when the caller closes Stdin
			if _, err := io.Copy(conn.Conn, s.Stdin); err != nil {
				_, _ = io.Copy(io.Discard, s.Stdin) // the process takes no more input, but the client must not block
			}
			_ = conn.CloseWrite() // it fails only if the session is over
		}()
	}
	var err error
	if s.TTY {
		_, err = io.Copy(orDiscard(s.Stdout), conn.Reader)
	} else {
		_, err = stdcopy.StdCopy(orDiscard(s.Stdout), orDiscard(s.Stderr), conn.Reader)
	}
	if errors.Is(err, syscall.ECONNRESET) {
		err = nil // the process has exited without reading all its input
	}
	return cmp.Or(context.Cause(ctx), err)
}

func orDiscard(w io.Writer) io.Writer {
	if w == nil {
		return io.Discard
	}
	return w
}

// resizeRetry is the pause before a size is set again. Engines refuse a size until the process has started.
const resizeRetry = 20 * time.Millisecond

// followSizes applies each new size until ctx ends.
func followSizes(ctx context.Context, sizes <-chan runtime.TerminalSize, resize resizer) {
	var size runtime.TerminalSize
	var retry <-chan time.Time
	for wait := resizeRetry; ; {
		select {
		case <-ctx.Done():
			return
		case size = <-sizes:
			wait = resizeRetry
		case <-retry:
			wait *= 2
		}
		retry = nil
		if resize(ctx, container.ResizeOptions{Width: uint(size.Width), Height: uint(size.Height)}) != nil {
			retry = time.After(wait)
		}
	}
}
