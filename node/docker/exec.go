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
	"sync/atomic"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// maxOutput is how many bytes of a command's output are kept: enough for the message of a probe.
const maxOutput = 10 << 10

// Environment variables that mark every process a command starts, even after it has left the command's session. A
// probe's processes are killed when the probe ends; a hook's processes may keep running.
const (
	hookEnv  = "MAINSTAY_EXEC="
	probeEnv = "MAINSTAY_PROBE="
)

// executor runs probes, hooks and sessions in containers, and kills the processes that probes leave behind.
type executor struct {
	engine  *engine.Client
	agentID string       // random, and unique for this executor
	count   atomic.Int64 // commands run so far
	running sync.Map     // the marks of commands that are still running
}

// Exec implements runtime.Engine.
func (ex *executor) Exec(ctx context.Context, id string, command []string) (int, []byte, error) {
	return ex.exec(ctx, id, command, hookEnv, 0)
}

// Probe implements runtime.Engine.
func (ex *executor) Probe(
	ctx context.Context, id string, command []string, timeout time.Duration,
) (int, []byte, error) {
	return ex.exec(ctx, id, command, probeEnv, timeout)
}

// exec runs a command whose processes are marked by kind. A timeout of 0 is no limit.
func (ex *executor) exec(
	ctx context.Context, id string, command []string, kind string, timeout time.Duration,
) (int, []byte, error) {
	if err := ex.engine.Freezes.AwaitThaw(ctx, id); err != nil {
		return 0, nil, err
	}
	mark := strings.Join([]string{id, ex.agentID, strconv.FormatInt(ex.count.Add(1), 10)}, ".")
	ex.running.Store(mark, true)
	result, output, err := ex.runExec(ctx, id, timeout, container.ExecOptions{
		Cmd:          command,
		Env:          []string{kind + mark},
		AttachStdout: true,
		AttachStderr: true,
	})
	ex.running.Delete(mark)
	if result.ExecID != "" && (err != nil || kind == probeEnv) {
		matches := func(p *host.Process) bool { return p.Getenv(kind) == mark || ex.isLeftover(id, p) }
		if err := ex.killExec(context.WithoutCancel(ctx), id, matches, result); err != nil {
			ex.engine.Log.Warn("cannot kill a command's processes; they may still be running",
				"container", id, "err", err)
		}
	}
	if cerrdefs.IsNotFound(err) {
		err = fmt.Errorf("%w: %s", runtime.ErrNotFound, id)
	}
	if err != nil {
		return 0, nil, fmt.Errorf("exec in container %s: %w", id, engine.CauseOr(ctx, err))
	}
	return result.ExitCode, output, nil
}

// runExec runs a command until it exits or ctx is done. It returns the last known state of the command, or the zero
// value if the command did not start.
func (ex *executor) runExec(
	ctx context.Context, id string, timeout time.Duration, options container.ExecOptions,
) (last container.ExecInspect, output []byte, err error) {
	created, err := ex.engine.API().ContainerExecCreate(ctx, id, options)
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
			ex.awaitTimeout(ctx, created.ID, timeout)
			cancel(runtime.ErrProbeTimeout)
		})
	}
	conn, err := ex.engine.API().ContainerExecAttach(ctx, created.ID, container.ExecAttachOptions{})
	if err != nil {
		return known, nil, err
	}
	defer conn.Close()
	// A hijacked connection ignores ctx.
	stop := context.AfterFunc(ctx, conn.Close)
	defer stop()
	captured := &headBuffer{remaining: maxOutput}
	if _, err := stdcopy.StdCopy(captured, captured, conn.Reader); err != nil || ctx.Err() != nil {
		return known, nil, cmp.Or(context.Cause(ctx), err) // output cut short by ctx is not a success
	}
	// The engine records a command's exit a little after its output has ended, and a command may close its output and
	// keep running.
	exited, err := ex.awaitExec(ctx, created.ID, func(e container.ExecInspect) bool { return !e.Running })
	return cmp.Or(exited, known), captured.Bytes(), err
}

// awaitTimeout blocks until a command has been running for timeout, or ctx ends. Starting the command can take seconds,
// because the startup counts against the container's CPU limit. awaitTimeout polls, because the exec_start event fires
// too early.
func (ex *executor) awaitTimeout(ctx context.Context, execID string, timeout time.Duration) {
	for started := false; !started; {
		if !backoff.Sleep(ctx, maxExecWait) {
			return
		}
		inspected, err := ex.inspectExec(ctx, execID)
		started = err == nil && inspected.Pid != 0
	}
	backoff.Sleep(ctx, timeout)
}

// maxExecWait is the longest delay between two checks whether a command has started or exited.
const maxExecWait = 250 * time.Millisecond

var execPolling = backoff.Exponential{First: time.Millisecond, Max: maxExecWait}

func (ex *executor) inspectExec(ctx context.Context, execID string) (container.ExecInspect, error) {
	ctx, cancel := engine.WithTimeout(ctx, engine.ReadTimeout, "inspect exec")
	defer cancel()
	inspected, err := ex.engine.API().ContainerExecInspect(ctx, execID)
	return inspected, engine.CauseOr(ctx, err)
}

// isLeftover reports whether a process was started by a finished probe of this container. Such a process remains if the
// agent was killed during the probe. It also remains if a busy engine started the command after the probe's timeout.
// Probes of nested containers do not count.
func (ex *executor) isLeftover(id string, p *host.Process) bool {
	mark := p.Getenv(probeEnv)
	_, running := ex.running.Load(mark)
	return strings.HasPrefix(mark, id+".") && !running
}

// killExec kills all processes that a command started in a container, and all processes for which matches returns true.
// The engine has no API for this, and would let the processes run forever.
func (ex *executor) killExec(
	ctx context.Context, id string, matches func(*host.Process) bool, known container.ExecInspect,
) error {
	group, err := ex.cgroupOf(ctx, id)
	if errors.Is(err, fs.ErrNotExist) || cerrdefs.IsNotFound(err) {
		return nil // the container has exited
	}
	if err != nil {
		return err
	}
	if known.Pid == 0 { // the command was abandoned before the engine reported its pid
		if inspected, err := ex.inspectExec(ctx, known.ExecID); err == nil {
			known = inspected
		}
	}
	return host.KillAll(group, func(all map[int]host.Process) map[int]host.Process {
		session := known.Pid
		if _, reused := all[session]; reused && !known.Running {
			session = 0 // the command has exited and another process got its pid
		}
		return host.Descendants(all, session, matches)
	})
}

// cgroupOf returns the directory of a container's cgroup.
func (ex *executor) cgroupOf(ctx context.Context, id string) (string, error) {
	if group := ex.engine.Cache.Cgroup(id); group != "" {
		return group, nil
	}
	c, err := ex.engine.Inspect(ctx, id)
	if err != nil {
		return "", err
	}
	group, err := host.ProcessCgroup(id, c.State.Pid)
	if err == nil {
		ex.engine.Cache.SetCgroup(id, group)
	}
	return group, err
}

// headBuffer keeps the first bytes written to it and discards the rest.
type headBuffer struct {
	bytes.Buffer
	remaining int // how many more bytes are kept
}

func (b *headBuffer) Write(p []byte) (int, error) {
	kept := p[:min(len(p), b.remaining)]
	b.remaining -= len(kept)
	b.Buffer.Write(kept)
	return len(p), nil
}

var _ io.Writer = (*headBuffer)(nil)

// awaitExec polls the state of a command until done returns true.
func (ex *executor) awaitExec(
	ctx context.Context, execID string, done func(container.ExecInspect) bool,
) (container.ExecInspect, error) {
	for wait := execPolling.First; ; wait = execPolling.Next(wait) {
		inspected, err := ex.inspectExec(ctx, execID)
		if err != nil || done(inspected) {
			return inspected, err
		}
		if !backoff.Sleep(ctx, wait) {
			return inspected, context.Cause(ctx)
		}
	}
}
