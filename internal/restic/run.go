package restic

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/netguard"
)

const (
	// killAfter is how long restic may take to remove its lock after an interrupt.
	killAfter = 5 * time.Second
	// probeInterval is how often the target is probed while restic runs. restic 0.14 waits for a response forever.
	probeInterval = time.Minute
	// maxFailedProbes allows for a link that restic itself has saturated.
	maxFailedProbes = 3
)

// command is one run of restic.
type command struct {
	args   []string
	env    []string // in addition to that of the Repo
	dir    string
	stdout io.Writer
	// input produces restic's standard input. If it fails, restic never sees the end of its input.
	input func(context.Context, io.Writer) error
	// onError gets each line of the error output. If it returns an error, restic is interrupted.
	onError func(line []byte) error
	// tick is called every second.
	tick func(pid int)
	// noCache makes restic read everything from the target.
	noCache bool
}

var errReadOnly = errors.New("a recovery drill never writes to the backup target")

// onlyReads reports whether a command is known to leave the target as it is.
func (c command) onlyReads() bool {
	switch c.args[0] {
	case "version":
		return true
	case "snapshots", "restore", "dump":
		return slices.Contains(c.args, "--no-lock")
	}
	return false
}

// runUnlocking is like run, but removes stale locks if one is in the way. For restic, a lock is stale if it was not
// refreshed for 30 minutes, or if it has this host's name and its process is gone.
func (r *Repo) runUnlocking(ctx context.Context, c command) error {
	if err := r.run(ctx, c); !errors.Is(err, errLocked) {
		return err
	}
	if err := r.run(ctx, command{args: []string{"unlock"}}); err != nil {
		return err
	}
	return r.run(ctx, c)
}

// lockHost returns the host name in this process's locks. With the plain name, restic would take the live lock of a
// machine with the same name for stale.
func (r *Repo) lockHost() string {
	host, _ := os.Hostname()
	machine, _ := os.ReadFile("/etc/machine-id")
	sum := sha256.Sum256(append(machine, host+r.cfg.Store...))
	return fmt.Sprintf("%.40s-%x", host, sum[:4])
}

// run returns when restic has exited.
func (r *Repo) run(ctx context.Context, c command) error {
	if r.cfg.ReadOnly && !c.onlyReads() {
		return errReadOnly
	}
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	if r.rest != nil {
		return r.runRelayed(abort, func(location string) error {
			c.env = []string{"RESTIC_REPOSITORY=" + location}
			return r.execute(ctx, abort, c)
		})
	}
	err := r.checkHost(ctx)
	if err != nil {
		return r.targetError(err)
	}
	return r.execute(ctx, abort, c)
}

// checkHost checks the target's addresses before restic or ssh connects by itself.
func (r *Repo) checkHost(ctx context.Context) error {
	address, err := TargetURL(r.cfg.Target)
	if err != nil || address.Host == "" {
		return err
	}
	return netguard.CheckHost(ctx, address.Hostname())
}

// execute starts restic and waits for it. abort must cancel ctx.
func (r *Repo) execute(ctx context.Context, abort func(error), c command) error {
	output := errorOutput{abort: abort, inspect: c.onError}
	cmd := r.newCmd(ctx, c)
	cmd.Stderr = &lineWriter{line: output.add}
	if r.localTarget != "" {
		dir, err := r.openTarget(ctx)
		if err != nil {
			return err
		}
		defer dir.Close()
		cmd.ExtraFiles = []*os.File{dir}
	}
	if r.cfg.Simulator != nil {
		return r.simulate(ctx, cmd, c)
	}
	var stdin io.WriteCloser
	if c.input != nil {
		var err error
		if stdin, err = cmd.StdinPipe(); err != nil {
			return err
		}
	}
	wait, err := startProcess(cmd, r.lockHost())
	if err != nil {
		return cmp.Or(context.Cause(ctx), r.explain(c.args[0], err, &output))
	}
	if r.Background {
		lowerPriority(cmd.Process.Pid)
	}
	var helpers sync.WaitGroup
	helpers.Go(func() { r.watch(ctx, abort, cmd.Process.Pid, c.tick) })
	if c.input != nil {
		helpers.Go(func() { feed(ctx, abort, stdin, c.input) })
	}
	hasExited, err := unlessStuck(ctx, r.cache, func() (bool, error) { return true, wait() })
	cause := context.Cause(ctx)
	abort(nil)
	if stdin != nil && !hasExited {
		_ = stdin.Close() // restic has been killed, so it saves nothing
	}
	helpers.Wait()
	if err == nil {
		return nil
	}
	if !hasExited || cause != nil && !errors.Is(cause, errGaveUp) {
		return cmp.Or(cause, err)
	}
	return r.explain(c.args[0], err, &output)
}

func (r *Repo) simulate(ctx context.Context, cmd *exec.Cmd, c command) error {
	if c.input != nil {
		var input bytes.Buffer
		if err := c.input(ctx, &input); err != nil {
			return err
		}
		cmd.Stdin = &input
	}
	return r.cfg.Simulator.Run(ctx, cmd)
}

func (r *Repo) newCmd(ctx context.Context, c command) *exec.Cmd {
	cache := r.cache
	if c.noCache {
		cache = ""
	}
	cmd := exec.CommandContext(ctx, "restic", slices.Concat(c.args, r.flags, []string{cache.flag()})...)
	cmd.Env, cmd.Dir = slices.Concat(r.env, c.env), c.dir
	cmd.Stdout = c.stdout
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = killAfter
	return cmd
}

// feed closes stdin only if input has succeeded. Otherwise restic would save what it has got so far.
func feed(ctx context.Context, abort func(error), stdin io.WriteCloser, input func(context.Context, io.Writer) error) {
	pipe := &pipeWriter{Writer: stdin}
	switch err := input(ctx, pipe); {
	case pipe.broken: // restic has exited, and says why
	case err != nil:
		abort(err)
	case ctx.Err() == nil:
		_ = stdin.Close()
	}
}

// pipeWriter records whether a write has failed.
type pipeWriter struct {
	io.Writer
	broken bool
}

func (p *pipeWriter) Write(data []byte) (int, error) {
	n, err := p.Writer.Write(data)
	p.broken = p.broken || err != nil
	return n, err
}

// watch calls tick, and aborts restic if the target has stopped responding. It returns when ctx is done.
func (r *Repo) watch(ctx context.Context, abort func(error), pid int, tick func(pid int)) {
	seconds, probes := time.Tick(time.Second), time.Tick(probeInterval)
	for failures := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-seconds:
			if tick != nil {
				tick(pid)
			}
		case <-probes:
			if err := r.probe(ctx); err == nil {
				failures = 0
			} else if failures++; failures == maxFailedProbes {
				abort(err)
			}
		}
	}
}

// maxLine bounds the memory for a line of restic's output. Longer ones are split.
const maxLine = 1 << 20

// lineWriter calls line for each complete line.
type lineWriter struct {
	line    func([]byte)
	pending []byte
}

func (w *lineWriter) Write(data []byte) (int, error) {
	w.pending = append(w.pending, data...)
	for {
		line, rest, complete := bytes.Cut(w.pending, []byte("\n"))
		if !complete && len(line) < maxLine {
			return len(data), nil
		}
		w.line(bytes.TrimSpace(bytes.TrimPrefix(line, []byte("\x1b[2K"))))
		w.pending = rest
	}
}
