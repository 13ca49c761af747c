package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"syscall"
	"time"

	dockertypes "github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// detachKeys is a sequence that nobody types. The engine's default begins with ctrl-p, which shells need.
const detachKeys = "ctrl-@,ctrl-_,ctrl-@,ctrl-^"

// ExecSession implements runtime.Sessions.
func (ex *executor) ExecSession(ctx context.Context, id string, c runtime.Command, s runtime.Streams) (int, error) {
	if err := ex.engine.Freezes.AwaitThaw(ctx, id); err != nil {
		return 0, err
	}
	createCtx, cancel := engine.WithTimeout(ctx, engine.ChangeTimeout, "create exec")
	defer cancel()
	created, err := ex.engine.API().ContainerExecCreate(createCtx, id, container.ExecOptions{
		Cmd:          c.Args,
		User:         c.User,
		Env:          sessionEnviron(s),
		Tty:          s.TTY,
		AttachStdin:  s.Stdin != nil,
		AttachStdout: true,
		AttachStderr: true,
		DetachKeys:   detachKeys,
	})
	if err != nil {
		return 0, fmt.Errorf("exec in container %s: %w", id, engine.CauseOr(createCtx, err))
	}
	enter := sync.OnceFunc(s.Enter)
	result, err := ex.runSession(ctx, created.ID, s, enter)
	if err != nil {
		result = ex.awaitStart(context.WithoutCancel(ctx), created.ID)
	}
	if !result.Running && result.Pid == 0 && result.ExitCode != 0 { // the engine has written the reason to the output
		return 0, runtime.ErrNotStarted
	}
	enter()
	if err != nil {
		return 0, fmt.Errorf("exec in container %s: %w", id, err)
	}
	return result.ExitCode, nil
}

func sessionEnviron(s runtime.Streams) []string {
	if s.TTY {
		return []string{"TERM=xterm"}
	}
	return nil
}

// runSession starts a command and serves its streams until it has exited or ctx ends. If it sees the command's
// process, it calls started.
func (ex *executor) runSession(
	ctx context.Context, execID string, s runtime.Streams, started func(),
) (container.ExecInspect, error) {
	conn, err := ex.engine.API().ContainerExecAttach(ctx, execID, container.ExecAttachOptions{Tty: s.TTY})
	if err != nil {
		return container.ExecInspect{}, err
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watching.Go(func() {
		_, err := ex.awaitExec(ctx, execID, func(e container.ExecInspect) bool { return e.Pid != 0 })
		if err == nil || ctx.Err() == nil { // if the engine does not respond, the process may exist
			started()
		}
	})
	resize := func(ctx context.Context, size container.ResizeOptions) error {
		return ex.engine.API().ContainerExecResize(ctx, execID, size)
	}
	if err := serveStreams(ctx, conn, s, resize); err != nil {
		return container.ExecInspect{}, err
	}
	return ex.awaitExec(ctx, execID, func(e container.ExecInspect) bool { return !e.Running })
}

// awaitStart waits briefly for the process of an abandoned command. The engine starts the process even if the client
// has gone, and then the container counts as entered.
func (ex *executor) awaitStart(ctx context.Context, execID string) container.ExecInspect {
	ctx, cancel := context.WithTimeout(ctx, engine.ShortTimeout)
	defer cancel()
	started := func(e container.ExecInspect) bool { return e.Pid != 0 || !e.Running }
	last, _ := ex.awaitExec(ctx, execID, started) // in doubt, the process exists
	return last
}

// Attach implements runtime.Sessions.
func (ex *executor) Attach(ctx context.Context, id string, s runtime.Streams) error {
	conn, err := ex.engine.API().ContainerAttach(ctx, id, container.AttachOptions{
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
	// The engine also attaches to a container that has exited, and then waits for its next start. The output is
	// guaranteed to end only if the container is still running after the attach.
	inspected, err := ex.engine.Inspect(ctx, id)
	if err != nil {
		return err
	}
	if !inspected.State.Running {
		return runtime.ErrExited
	}
	s.Enter()
	s.TTY = inspected.Config.Tty // the container decides whether its output is framed
	resize := func(ctx context.Context, size container.ResizeOptions) error {
		return ex.engine.API().ContainerResize(ctx, id, size)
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
	resizing.Go(func() { forwardResizes(ctx, s.Sizes, resize) })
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

// resizeBackoff is the delay before a size is set again. Engines reject a size until the process has started.
var resizeBackoff = backoff.Exponential{First: 20 * time.Millisecond, Max: time.Minute}

// forwardResizes applies each new size until ctx ends.
func forwardResizes(ctx context.Context, sizes <-chan runtime.TerminalSize, resize resizer) {
	var size runtime.TerminalSize
	var retry <-chan time.Time
	for wait := resizeBackoff.First; ; {
		select {
		case <-ctx.Done():
			return
		case size = <-sizes:
			wait = resizeBackoff.First
		case <-retry:
			wait = resizeBackoff.Next(wait)
		}
		retry = nil
		if resize(ctx, container.ResizeOptions{Width: uint(size.Width), Height: uint(size.Height)}) != nil {
			retry = time.After(wait)
		}
	}
}
