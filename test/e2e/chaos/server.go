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

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// diskSize is far more than a log needs in a run.
const diskSize = 1 << 30

// server is a server process, with its own host and disk. Its methods are not safe for concurrent use.
type server struct {
	name          string
	host          *testhost.Host
	bin           string
	args          []string
	env           []string
	address       string
	disk          *testhost.Disk
	dataDir       string // data directory, on disk
	logPath       string // path of the log file
	failpointFile string // path of the file that tells the server to inject a fault into itself; see Step

	mu              sync.Mutex
	proc            *exec.Cmd     // nil while the server is not running; guarded by mu
	exited          chan struct{} // closed when proc has exited; guarded by mu
	stopped         bool          // the test has signaled proc to exit; guarded by mu
	mayExit         bool          // the current fault allows proc to exit on its own; guarded by mu
	unexpectedExits []string      // one description per exit; guarded by mu
}

// start starts the process unless it is already running.
func (s *server) start() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc != nil {
		return nil
	}
	out, err := os.OpenFile(s.logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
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
	exited := make(chan struct{})
	s.proc = proc
	s.exited = exited
	s.stopped = false
	go s.reap(proc, exited)
	return nil
}

// reap waits until the process has exited, and records the exit if it was unexpected.
func (s *server) reap(proc *exec.Cmd, exited chan struct{}) {
	err := proc.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stopped && !s.mayExit {
		description := fmt.Sprintf("server %s exited unexpectedly (%v); log tail:\n%s", s.name, err, s.logTail())
		s.unexpectedExits = append(s.unexpectedExits, description)
	}
	s.proc = nil
	close(exited)
}

// annotateLog adds a line to the server's log to help with debugging. It ignores errors.
func (s *server) annotateLog(format string, args ...any) {
	if f, err := os.OpenFile(s.logPath, os.O_APPEND|os.O_WRONLY, 0); err == nil {
		defer f.Close()
		fmt.Fprintf(f, "chaos: "+format+"\n", args...)
	}
}

func (s *server) logTail() string {
	const tailBytes = 2 << 10
	log, _ := os.ReadFile(s.logPath)
	return string(log[max(0, len(log)-tailBytes):])
}

// terminate sends the process a terminating signal, and waits until it has exited.
func (s *server) terminate(signal syscall.Signal) error {
	s.mu.Lock()
	s.stopped = true
	s.mu.Unlock()
	if err := s.signal(signal); err != nil {
		return err
	}
	return s.awaitExit(signal.String())
}

// awaitExit waits until the process has exited. If it does not exit in time, awaitExit returns an error and sends
// SIGQUIT, which writes the stacks of all goroutines to the log.
func (s *server) awaitExit(cause string) error {
	s.mu.Lock()
	proc, exited := s.proc, s.exited
	s.mu.Unlock()
	if proc == nil {
		return nil
	}
	select {
	case <-exited:
		return nil
	case <-time.After(waitTimeout):
		err := fmt.Errorf("server %s is still running %s after %s: see the stack traces in its log",
			s.name, waitTimeout, cause)
		return errors.Join(err, s.signal(syscall.SIGQUIT))
	}
}

// signal sends the process a signal, and does not wait for it to exit.
func (s *server) signal(signal syscall.Signal) error {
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

// allowExit allows the server to exit on its own until restart is called.
func (s *server) allowExit() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mayExit = true
}

// restart starts the server if it has exited, as a service manager would. From then on, any exit is unexpected.
func (s *server) restart() error {
	s.mu.Lock()
	s.mayExit = false
	s.mu.Unlock()
	return s.start()
}

// restartUntilVoter starts the server, and restarts it after each exit, until it is a voter.
func (s *server) restartUntilVoter() error {
	err := wait(deadline(), "server "+s.name+" is a voter again", func() error {
		if err := s.start(); err != nil {
			return err
		}
		return s.checkVoter()
	})
	return errors.Join(err, s.restart())
}

// command runs a mainstay command on the server's data directory and returns its output.
func (s *server) command(ctx context.Context, args ...string) (string, error) {
	return output(s.host.Command(ctx, s.bin, append(args, "--data-dir", s.dataDir)...))
}

// output runs a program and returns its output.
func output(cmd *exec.Cmd) (string, error) {
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", cmd, err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

// cutPower cuts the power to the server's machine. Everything that was not synced is lost.
func (s *server) cutPower() error {
	s.allowExit()
	return errors.Join(s.disk.CutPower(), s.terminate(syscall.SIGKILL))
}

// restorePower remounts the disk and restarts the server.
func (s *server) restorePower() error {
	return errors.Join(s.disk.RestorePower(), s.restart())
}

// stallDisk makes the server's disk hang until repair is called, or for at most limit.
func (s *server) stallDisk(limit time.Duration) (repair func() error, err error) {
	s.allowExit()
	thaw, err := s.disk.Freeze(limit)
	return func() error { return errors.Join(thaw(), s.restartUntilVoter()) }, err
}

// fillDisk fills the server's disk to the last block, which must not make the server exit. The Raft log file may still
// have free space, so a failpoint also makes the next write fail with ENOSPC.
func (s *server) fillDisk() (repair func() error, err error) {
	ballast, err := os.Create(filepath.Join(s.disk.Dir, "ballast"))
	if err != nil {
		return nil, fmt.Errorf("fill the disk of %s: %w", s.name, err)
	}
	defer ballast.Close()
	const block = 4 << 10
	for offset, size := int64(0), int64(diskSize); size >= block; {
		switch err = syscall.Fallocate(int(ballast.Fd()), 0, offset, size); {
		case err == nil:
			offset += size
		case errors.Is(err, syscall.ENOSPC):
			size /= 2
		default:
			return nil, fmt.Errorf("fill the disk of %s: %w", s.name, err)
		}
	}
	free := func() error {
		err := s.clearFailpoint()
		if errors.Is(err, errNotTriggered) {
			err = nil // the disk was full even if the server wrote nothing
		}
		return errors.Join(err, os.Remove(ballast.Name()), s.start())
	}
	return free, s.setFailpoint(Step{Point: "before append a batch", Action: "refuse"})
}
