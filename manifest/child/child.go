// Package child runs work that cannot be interrupted or bounded in a child process, with limits on CPU time and memory.
// Parent and child exchange JSON values. The package knows nothing about the work itself. Start at Start.
package child

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// flag precedes the name of the job in the child's only argument. A program that does not call Serve rejects it.
const flag = "--child="

// maxResponse limits one value from the child. It leaves room for the largest output of kustomize.
const maxResponse = 256 << 20

var (
	// ErrLimitExceeded means that the process died because its work took too much time or memory.
	ErrLimitExceeded = errors.New("it takes too much time or memory")
	// ErrUnavailable means that the process did not start, or was stopped externally. The job is not at fault.
	ErrUnavailable = errors.New("cannot run a child process")
)

// Limits apply to the whole life of a process.
type Limits struct {
	Time   time.Duration // CPU time, in whole seconds; unlike wall time, it does not depend on load
	Memory uint64        // the memory limit, in bytes
}

// Process is the parent's side of a child process. It is not safe for concurrent use.
type Process struct {
	cmd       *exec.Cmd
	to        *json.Encoder
	from      *json.Decoder
	limited   io.LimitedReader
	limits    Limits
	cancelled atomic.Bool // the context passed to Start is done
	stopMeter func()
}

// Start runs program as a child process. The program must call Serve with a job of the given name. The process is
// killed when ctx is done, so check ctx before you interpret any error. The caller must call Close.
func Start(ctx context.Context, program, job string, limits Limits) (*Process, error) {
	program, err := executable(program)
	if err != nil {
		return nil, fmt.Errorf("%w for %s: %w", ErrUnavailable, job, err)
	}
	cmd := exec.CommandContext(ctx, program, flag+job)
	cmd.Env = []string{"GOMAXPROCS=1", fmt.Sprint("GOMEMLIMIT=", limits.Memory/2)} // inherits no credentials
	cmd.SysProcAttr = sysProcAttr()
	p := &Process{cmd: cmd, limits: limits, stopMeter: func() {}}
	cmd.Cancel = func() error {
		p.cancelled.Store(true)
		return cmd.Process.Kill()
	}
	stdin, errIn := cmd.StdinPipe()
	stdout, errOut := cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut, cmd.Start()); err != nil {
		return nil, fmt.Errorf("%w for %s: %w", ErrUnavailable, job, err)
	}
	p.ChargeTo(ctx)
	p.to, p.limited = json.NewEncoder(stdin), io.LimitedReader{R: stdout, N: maxResponse}
	p.from = json.NewDecoder(&p.limited)
	var failure string
	if p.Send(limits) != nil || p.Receive(&failure) != nil {
		failure = cmd.ProcessState.String()
	}
	if failure != "" {
		p.Close()
		return nil, fmt.Errorf("%w for %s: %s", ErrUnavailable, job, failure)
	}
	return p, nil
}

// ChargeTo charges the process's further CPU time to the budget of ctx, instead of the one that Start was given.
func (p *Process) ChargeTo(ctx context.Context) {
	p.stopMeter()
	p.stopMeter = limits.Meter(ctx, processClock(p.cmd.Process.Pid))
}

// MeterCaller charges the calling goroutine's CPU time like that of a child process, until that goroutine calls stop.
func MeterCaller(ctx context.Context) (stop func()) {
	runtime.LockOSThread()
	stopMeter := limits.Meter(ctx, threadClock())
	return func() {
		stopMeter()
		runtime.UnlockOSThread()
	}
}

// Send passes a value to the job. The error is ErrLimitExceeded or ErrUnavailable; in either case the process has
// exited.
func (p *Process) Send(value any) error { return p.failure(p.to.Encode(value)) }

// Receive waits for the job's next value. It returns the same errors as Send.
func (p *Process) Receive(value any) error {
	p.limited.N = maxResponse
	return p.failure(p.from.Decode(value))
}

// failure returns nil if err is nil. Otherwise it kills the process and returns why the exchange failed.
func (p *Process) failure(err error) error {
	if err == nil {
		return nil
	}
	p.Close()
	if state := p.cmd.ProcessState; state != nil && p.wasStopped(state) {
		return fmt.Errorf("%w: %s", ErrUnavailable, state)
	}
	return ErrLimitExceeded
}

// wasStopped reports whether the process was stopped externally, rather than failing because of its job.
func (p *Process) wasStopped(state *os.ProcessState) bool {
	switch state.Sys().(syscall.WaitStatus).Signal() {
	case syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP: // as when the machine shuts down
		return true
	case syscall.SIGKILL: // sent at the CPU limit, by this package, or by the OOM killer
		overLimit := state.UserTime()+state.SystemTime() > p.limits.Time/2 || p.limited.N == 0
		return !overLimit && !p.cancelled.Load()
	}
	return false
}

// Close kills the process and waits for it. It may be called more than once.
func (p *Process) Close() {
	p.stopMeter()
	_ = p.cmd.Process.Kill() // it may have exited already
	_ = p.cmd.Wait()
}
