package runtimetest

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// EchoPort is the only port on which the Pods of a Fake listen. It sends back what it receives.
const EchoPort = 7

// ExecSession implements runtime.Sessions. It knows the commands of Exec and these: `cat` and `tar` copy their input,
// `warn WORDS` writes to Stderr, `stty size` prints the terminal's size, `whoami` prints the requested user, and `hang`
// prints a line and runs until it is killed. When the command has ended, the Fake records a call of the method
// "SessionEnded".
func (f *Fake) ExecSession(ctx context.Context, id string, command runtime.Command, s runtime.Streams) (int, error) {
	c := f.find(id)
	if err := f.recordCall(ctx, newCall("ExecSession", c)); err != nil {
		return 0, err
	}
	if c == nil || !c.running() {
		return 0, fmt.Errorf("exec in container %s: %w", id, runtime.ErrNotFound)
	}
	return f.runCommand(ctx, c, command, s)
}

// RunOneOff implements runtime.Sessions. It knows the commands of ExecSession.
func (f *Fake) RunOneOff(ctx context.Context, id string, command runtime.Command, s runtime.Streams) (int, error) {
	c := f.find(id)
	if err := f.recordCall(ctx, newCall("RunOneOff", c)); err != nil {
		return 0, err
	}
	if c == nil {
		return 0, fmt.Errorf("copy container %s: %w", id, runtime.ErrNotFound)
	}
	return f.runCommand(ctx, c, command, s)
}

func (f *Fake) runCommand(ctx context.Context, c *fakeContainer, run runtime.Command, s runtime.Streams) (int, error) {
	command := run.Args
	if b, _ := runScript(command); b.StartErr != nil {
		return 0, runtime.ErrNotStarted
	}
	s.Enter()
	defer func() { _ = f.recordCall(ctx, newCall("SessionEnded", c)) }() // the command cannot fail any more
	var err error
	switch command[0] {
	case "cat", "tar":
		err = echo(ctx, s, c.done)
	case "warn":
		_, err = fmt.Fprintln(s.Stderr, strings.Join(command[1:], " "))
	case "stty":
		select {
		case size := <-s.Sizes:
			_, err = fmt.Fprintln(s.Stdout, size.Height, size.Width)
		case <-ctx.Done():
		}
	case "whoami":
		_, err = fmt.Fprintln(s.Stdout, run.User)
	case "hang":
		_, err = fmt.Fprintln(s.Stdout, "hanging")
		select {
		case <-c.done:
			return exitKilled, nil
		case <-ctx.Done():
		}
	default:
		b, _ := runScript(command)
		_, err = io.WriteString(s.Stdout, b.Output)
		return b.ExitCode, err
	}
	return 0, cmp.Or(context.Cause(ctx), err)
}

// echo copies a session's input to its output, until the input, the container or ctx ends.
func echo(ctx context.Context, s runtime.Streams, ended <-chan struct{}) error {
	copied := make(chan error, 1)
	if s.Stdin != nil {
		go func() {
			_, err := io.Copy(s.Stdout, s.Stdin)
			copied <- err
		}()
	}
	select {
	case err := <-copied:
		return err
	case <-ended:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Attach implements runtime.Sessions. Every container sends back its input.
func (f *Fake) Attach(ctx context.Context, id string, s runtime.Streams) error {
	c := f.find(id)
	if err := f.recordCall(ctx, newCall("Attach", c)); err != nil {
		return err
	}
	if c == nil {
		return fmt.Errorf("attach to container %s: %w", id, runtime.ErrNotFound)
	}
	if !c.running() {
		return runtime.ErrExited
	}
	s.Enter()
	return echo(ctx, s, c.done)
}

// DialPod implements runtime.Sessions. See EchoPort.
func (f *Fake) DialPod(ctx context.Context, uid types.UID, port uint16) (net.Conn, error) {
	if err := f.recordCall(ctx, Call{Method: "DialPod", UID: uid}); err != nil {
		return nil, err
	}
	if port != EchoPort {
		return nil, fmt.Errorf("dial port %d: %w", port, syscall.ECONNREFUSED)
	}
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		_, _ = io.Copy(far, far) // it ends when the caller closes the connection
	}()
	return near, nil
}

// StartDebug implements runtime.Sessions.
func (f *Fake) StartDebug(ctx context.Context, cfg runtime.DebugConfig) (string, error) {
	call := Call{Method: "StartDebug", UID: cfg.Pod.UID, Container: cfg.Container.Name}
	if err := f.recordCall(ctx, call); err != nil {
		return "", err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	pod := f.pods[cfg.Pod.UID]
	if pod == nil || !pod.sandbox.Running {
		return "", fmt.Errorf("pod %s is not running", cfg.Pod.Name)
	}
	c := &fakeContainer{
		uid:       cfg.Pod.UID,
		debug:     true,
		behaviour: f.behave(cfg.ContainerConfig),
		done:      make(chan struct{}),
		Container: runtime.Container{ID: f.newID("debug"), Name: cfg.Container.Name, Created: time.Now()},
	}
	if err := f.start(c); err != nil {
		return "", err
	}
	pod.containers = append(pod.containers, c)
	return c.ID, nil
}

// WaitDebug implements runtime.Sessions.
func (f *Fake) WaitDebug(ctx context.Context, id string) (int, error) {
	f.mu.Lock()
	_, c := f.lookup(id)
	f.mu.Unlock()
	if c == nil {
		return 0, runtime.ErrNotFound
	}
	select {
	case <-c.done:
		return c.ExitCode, nil
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// CleanUpSessions implements runtime.Sessions. It is not recorded as a call, since every agent starts with it.
func (f *Fake) CleanUpSessions(context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, pod := range f.pods {
		for _, c := range slices.Clone(pod.containers) {
			if c.debug {
				f.terminate(c, exitKilled)
				f.removeContainer(pod, c)
			}
		}
	}
	return nil
}
