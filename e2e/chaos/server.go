package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/mainstay-cluster/mainstay/testhost"
)

const (
	// diskSize is far more than a log needs in a run.
	diskSize = 1 << 30
	// stopTimeout is how long a server may take to exit after SIGTERM on a loaded machine.
	stopTimeout = 30 * time.Second
)

// server is a server process, with a host and a disk of its own. Its methods are not safe for concurrent use.
type server struct {
	name    string
	host    *testhost.Host
	bin     string
	args    []string
	env     []string
	address string
	disk    *testhost.Disk
	data    string // on the disk
	log     string // path
	orders  string // path of the file that tells the server to inject a fault into itself, see Step

	mu      sync.Mutex
	proc    *exec.Cmd     // nil while it does not run; guarded by mu
	ended   chan struct{} // closed when proc has exited; guarded by mu
	stopped bool          // we sent it a terminating signal; guarded by mu
	mayExit bool          // a fault allows it to exit by itself; guarded by mu
	deaths  []string      // unexpected exits; guarded by mu
}

// start starts the process if it does not run.
func (s *server) start() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc != nil {
		return nil
	}
	out, err := os.OpenFile(s.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return fmt.Errorf("start server %s: %w", s.name, err)
	}
	defer out.Close()
	proc := s.host.Command(context.Background(), s.bin, s.args...)
	proc.Stdout, proc.Stderr = out, out
	proc.Env = s.env
	if err := proc.Start(); err != nil {
		return fmt.Errorf("start server %s: %w", s.name, err)
	}
	ended := make(chan struct{})
	s.proc = proc
	s.ended = ended
	s.stopped = false
	go s.await(proc, ended)
	return nil
}

// await waits until the process has exited, and records an unexpected exit in deaths.
func (s *server) await(proc *exec.Cmd, ended chan struct{}) {
	err := proc.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stopped && !s.mayExit {
		death := fmt.Sprintf("server %s exited by itself (%v); the end of its log:\n%s", s.name, err, s.logEnd())
		s.deaths = append(s.deaths, death)
	}
	s.proc = nil
	close(ended)
}

// remark adds a line to the server's log for whoever reads it later. It ignores errors.
func (s *server) remark(format string, args ...any) {
	if f, err := os.OpenFile(s.log, os.O_APPEND|os.O_WRONLY, 0); err == nil {
		defer f.Close()
		fmt.Fprintf(f, "chaos: "+format+"\n", args...)
	}
}

func (s *server) logEnd() string {
	const last = 2 << 10
	log, _ := os.ReadFile(s.log)
	return string(log[max(0, len(log)-last):])
}

// end sends the process a signal that ends it, and waits until it has exited.
func (s *server) end(signal syscall.Signal) error {
	s.mu.Lock()
	proc := s.proc
	s.stopped = true
	s.mu.Unlock()
	if proc == nil {
		return nil
	}
	if err := proc.Process.Signal(signal); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("end server %s: %w", s.name, err)
	}
	return s.awaitEnd(signal.String())
}

// awaitEnd waits until the process has exited. If it does not exit in time, awaitEnd returns an error and sends
// SIGQUIT, which writes the stacks of all goroutines to the log.
func (s *server) awaitEnd(why string) error {
	s.mu.Lock()
	proc, ended := s.proc, s.ended
	s.mu.Unlock()
	if proc == nil {
		return nil
	}
	select {
	case <-ended:
		return nil
	case <-time.After(stopTimeout):
		err := fmt.Errorf("server %s still runs %s after %s: see the stacks in its log", s.name, stopTimeout, why)
		return errors.Join(err, s.send(syscall.SIGQUIT))
	}
}

// send sends the process a signal that does not end it.
func (s *server) send(signal syscall.Signal) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc == nil {
		return nil
	}
	if err := s.proc.Process.Signal(signal); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("send %s to server %s: %w", signal, s.name, err)
	}
	return nil
}

// allowExit allows the server to exit by itself until restart is called.
func (s *server) allowExit() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mayExit = true
}

// restart starts the server if it has exited, as a service manager would. From then on it may no longer exit by itself.
func (s *server) restart() error {
	s.mu.Lock()
	s.mayExit = false
	s.mu.Unlock()
	return s.start()
}

// restartUntilVoting starts the server, again after each exit, until it is a voter.
func (s *server) restartUntilVoting() error {
	err := wait(deadline(), "server "+s.name+" votes again", func() error {
		if err := s.start(); err != nil {
			return err
		}
		return s.votes()
	})
	return errors.Join(err, s.restart())
}

// command runs a mainstay command on the server's host and returns its output.
func (s *server) command(ctx context.Context, args ...string) (string, error) {
	out, err := s.host.Command(ctx, s.bin, args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("mainstay %s on %s: %w: %s", strings.Join(args, " "), s.name, err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

// run runs any program on the server's host.
func (s *server) run(name string, args ...string) error {
	if out, err := s.host.Command(context.Background(), name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s on %s: %w: %s", name, strings.Join(args, " "), s.name, err, out)
	}
	return nil
}

// losePower cuts the power of the server's machine. Everything that was not synced is lost.
func (s *server) losePower() error {
	s.allowExit()
	return errors.Join(s.disk.CutPower(), s.end(syscall.SIGKILL))
}

// returnPower starts the machine and the server again.
func (s *server) returnPower() error {
	return errors.Join(s.disk.RestorePower(), s.restart())
}

// stall makes the server's disk hang.
func (s *server) stall() (repair func() error, err error) {
	s.allowExit()
	thaw, err := s.disk.Freeze(longestStall)
	return func() error { return errors.Join(thaw(), s.restartUntilVoting()) }, err
}

// fill fills the server's disk to the last block. The server must not exit for that. Because the log's file may still
// have room, the server is also ordered to fail its next write with ENOSPC.
func (s *server) fill() (repair func() error, err error) {
	ballast, err := os.Create(filepath.Join(s.disk.Dir, "ballast"))
	if err != nil {
		return nil, fmt.Errorf("fill the disk of %s: %w", s.name, err)
	}
	defer ballast.Close()
	const block = 4 << 10
	for at, size := int64(0), int64(diskSize); size >= block; {
		switch err = syscall.Fallocate(int(ballast.Fd()), 0, at, size); {
		case err == nil:
			at += size
		case errors.Is(err, syscall.ENOSPC):
			size /= 2
		default:
			return nil, fmt.Errorf("fill the disk of %s: %w", s.name, err)
		}
	}
	free := func() error {
		err := s.withdraw()
		if errors.Is(err, errNoFault) {
			err = nil // the disk was full even if the server wrote nothing
		}
		return errors.Join(err, os.Remove(ballast.Name()), s.start())
	}
	return free, s.order(Step{Point: "before append a batch", Action: "refuse"})
}
