package docker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strconv"
	"strings"
	"sync"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// maxOutput is how many bytes of a command's output are kept: enough for the message of a probe.
const maxOutput = 10 << 10

// Environment variables that mark every process a command starts, even after it has left the command's session. A
// probe's processes are killed when the probe ends; a hook's processes may keep running.
const (
	hookMark  = "MAINSTAY_EXEC="
	probeMark = "MAINSTAY_PROBE="
)

// Exec implements runtime.Runtime.
func (r *Runtime) Exec(ctx context.Context, id string, command []string) (int, []byte, error) {
	return r.exec(ctx, id, command, hookMark, 0)
}

// Probe implements runtime.Runtime.
func (r *Runtime) Probe(ctx context.Context, id string, command []string, timeout time.Duration) (int, []byte, error) {
	return r.exec(ctx, id, command, probeMark, timeout)
}

// exec runs a command whose processes are marked by kind. A timeout of 0 is no limit.
func (r *Runtime) exec(
	ctx context.Context, id string, command []string, kind string, timeout time.Duration,
) (int, []byte, error) {
	try := strings.Join([]string{id, r.self, strconv.FormatInt(r.execs.Add(1), 10)}, ".")
	r.underWay.Store(try, true)
	ended, output, err := r.runExec(ctx, id, timeout, container.ExecOptions{
		Cmd:          command,
		Env:          []string{kind + try},
		AttachStdout: true,
		AttachStderr: true,
	})
	r.underWay.Delete(try)
	if ended.ExecID != "" && (err != nil || kind == probeMark) {
		own := func(p *process) bool { return p.value(kind) == try || r.isLeftover(id, p) }
		if err := r.endExec(context.WithoutCancel(ctx), id, own, ended); err != nil {
			r.config.Log.Warn("processes of a command may still run in its container", "container", id, "err", err)
		}
	}
	if cerrdefs.IsNotFound(err) {
		err = fmt.Errorf("%w: %s", runtime.ErrNotFound, id)
	}
	if err != nil {
		return 0, nil, fmt.Errorf("exec in container %s: %w", id, because(ctx, err))
	}
	return ended.ExitCode, output, nil
}

// runExec runs a command until it or ctx ends. It returns the last known state of the command, which is zero if it did
// not start.
func (r *Runtime) runExec(
	ctx context.Context, id string, timeout time.Duration, options container.ExecOptions,
) (last container.ExecInspect, output []byte, err error) {
	created, err := r.cli().ContainerExecCreate(ctx, id, options)
	if err != nil {
		return container.ExecInspect{}, nil, err
	}
	known := container.ExecInspect{ExecID: created.ID}
	ctx, cancel := context.WithCancelCause(ctx)
	var timer sync.WaitGroup
	defer timer.Wait()
	defer cancel(nil)
	if timeout > 0 {
		timer.Go(func() {
			r.awaitTimeout(ctx, created.ID, timeout)
			cancel(runtime.ErrProbeTimeout)
		})
	}
	conn, err := r.cli().ContainerExecAttach(ctx, created.ID, container.ExecAttachOptions{})
	if err != nil {
		return known, nil, err
	}
	defer conn.Close()
	// A hijacked connection ignores ctx.
	stop := context.AfterFunc(ctx, conn.Close)
	defer stop()
	captured := &limited{rest: maxOutput}
	if _, err := stdcopy.StdCopy(captured, captured, conn.Reader); err != nil || ctx.Err() != nil {
		return known, nil, cmp.Or(context.Cause(ctx), err) // output cut short by ctx is not a success
	}
	// The engine records a command's exit a little after its output has ended, and a command may close its output and
	// keep running.
	for wait := time.Millisecond; ; wait = min(2*wait, maxExecWait) {
		inspected, err := r.inspectExec(ctx, created.ID)
		if err != nil || !inspected.Running {
			return cmp.Or(inspected, known), captured.Bytes(), err
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return inspected, nil, context.Cause(ctx)
		}
	}
}

// awaitTimeout blocks until a command has been running for timeout, or ctx ends. Starting the command can take seconds,
// because that counts against the container's CPU limit. It polls, because the exec_start event fires too early.
func (r *Runtime) awaitTimeout(ctx context.Context, execID string, timeout time.Duration) {
	for started := false; !started; {
		select {
		case <-time.After(maxExecWait):
		case <-ctx.Done():
			return
		}
		inspected, err := r.inspectExec(ctx, execID)
		started = err == nil && inspected.Pid != 0
	}
	select {
	case <-time.After(timeout):
	case <-ctx.Done():
	}
}

// maxExecWait is the longest pause between two checks whether a command has started or exited.
const maxExecWait = 250 * time.Millisecond

func (r *Runtime) inspectExec(ctx context.Context, execID string) (container.ExecInspect, error) {
	ctx, cancel := within(ctx, readTimeout, "inspect exec")
	defer cancel()
	inspected, err := r.cli().ContainerExecInspect(ctx, execID)
	return inspected, because(ctx, err)
}

// isLeftover reports whether a process was started by a finished probe of this container. Such a process remains if the
// agent was killed during the probe, or if the engine was so busy that it started the command after the probe's
// timeout. Probes of containers that run inside this one do not count.
func (r *Runtime) isLeftover(id string, p *process) bool {
	try := p.value(probeMark)
	_, underWay := r.underWay.Load(try)
	return strings.HasPrefix(try, id+".") && !underWay
}

// endExec kills all processes that a command started in a container, and those for which own returns true. The engine
// has no call for this and would let them run for ever.
func (r *Runtime) endExec(ctx context.Context, id string, own func(*process) bool, known container.ExecInspect) error {
	group, err := r.groupOf(ctx, id)
	if errors.Is(err, fs.ErrNotExist) || cerrdefs.IsNotFound(err) {
		return nil // the container has ended
	}
	if err != nil {
		return err
	}
	if known.Pid == 0 { // the command was abandoned before the engine reported its pid
		if now, err := r.inspectExec(ctx, known.ExecID); err == nil {
			known = now
		}
	}
	return endAll(group, func(all map[int]process) map[int]process {
		session := known.Pid
		if _, reused := all[session]; reused && !known.Running {
			session = 0 // the command has exited and another process got its pid
		}
		return family(all, session, own)
	})
}

// groupOf returns the directory of a container's control group.
func (r *Runtime) groupOf(ctx context.Context, id string) (string, error) {
	if group := r.known.group(id); group != "" {
		return group, nil
	}
	group, err := r.group(ctx, id)
	if err == nil {
		r.known.setGroup(id, group)
	}
	return group, err
}

// limited keeps the first bytes written to it and discards the rest.
type limited struct {
	bytes.Buffer
	rest int // how many more bytes are kept
}

func (l *limited) Write(p []byte) (int, error) {
	kept := p[:min(len(p), l.rest)]
	l.rest -= len(kept)
	l.Buffer.Write(kept)
	return len(p), nil
}

var _ io.Writer = (*limited)(nil)
