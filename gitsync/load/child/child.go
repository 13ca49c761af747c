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
	"sync/atomic"
	"syscall"
	"time"
)

// Self is the path of this running program. It stays valid even after an upgrade has replaced the program's file.
const Self = "/proc/self/exe"

// flag precedes the name of the job in the child's only argument. A program that does not call Serve rejects it.
const flag = "--child="

// maxAnswer limits one value from the child. It leaves room for the largest output of kustomize.
const maxAnswer = 256 << 20

var (
	// ErrTooMuch means that the process died because its work took too much time or memory.
	ErrTooMuch = errors.New("it takes too much time or memory")
	// ErrUnavailable means that the process did not start, or that somebody stopped it. The work is not at fault.
	ErrUnavailable = errors.New("cannot run a child process")
)

// Limits apply to the whole life of a process.
type Limits struct {
	Time   time.Duration // CPU time in whole seconds, so load on the machine does not matter
	Memory uint64        // in bytes
}

// Process is the parent's side of a child process. It is not safe for concurrent use.
type Process struct {
	cmd       *exec.Cmd
	to        *json.Encoder
	from      *json.Decoder
	allowed   io.LimitedReader
	limits    Limits
	cancelled atomic.Bool // its context has ended
}

// Start starts program, which must call Serve with a job of the given name. The process is killed when ctx ends, so
// check ctx before you interpret any error. The caller must call Close.
func Start(ctx context.Context, program, job string, limits Limits) (*Process, error) {
	cmd := exec.CommandContext(ctx, program, flag+job)
	cmd.Env = []string{"GOMAXPROCS=1", fmt.Sprint("GOMEMLIMIT=", limits.Memory/2)} // inherits no credentials
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	p := &Process{cmd: cmd, limits: limits}
	cmd.Cancel = func() error {
		p.cancelled.Store(true)
		return cmd.Process.Kill()
	}
	in, errIn := cmd.StdinPipe()
	out, errOut := cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut, cmd.Start()); err != nil {
		return nil, fmt.Errorf("%w for %s: %w", ErrUnavailable, job, err)
	}
	p.to, p.allowed = json.NewEncoder(in), io.LimitedReader{R: out, N: maxAnswer}
	p.from = json.NewDecoder(&p.allowed)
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

// Send passes a value to the job. The error is ErrTooMuch or ErrUnavailable, and the process has ended then.
func (p *Process) Send(value any) error { return p.explain(p.to.Encode(value)) }

// Receive waits for the job's next value. Its errors are those of Send.
func (p *Process) Receive(value any) error {
	p.allowed.N = maxAnswer
	return p.explain(p.from.Decode(value))
}

// explain ends a process with which an exchange has failed, and returns the reason.
func (p *Process) explain(err error) error {
	if err == nil {
		return nil
	}
	p.Close()
	if state := p.cmd.ProcessState; state != nil && p.wasStopped(state) {
		return fmt.Errorf("%w: %s", ErrUnavailable, state)
	}
	return ErrTooMuch
}

// wasStopped reports whether the process has ended for a reason other than its work.
func (p *Process) wasStopped(state *os.ProcessState) bool {
	switch state.Sys().(syscall.WaitStatus).Signal() {
	case syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP: // as when the machine shuts down
		return true
	case syscall.SIGKILL: // from the CPU limit, from us, or because the machine is out of memory
		overLimit := state.UserTime()+state.SystemTime() > p.limits.Time/2 || p.allowed.N == 0
		return !overLimit && !p.cancelled.Load()
	}
	return false
}

// Close kills the process and waits for it. It may be called more than once.
func (p *Process) Close() {
	_ = p.cmd.Process.Kill() // it may have ended already
	_ = p.cmd.Wait()
}
