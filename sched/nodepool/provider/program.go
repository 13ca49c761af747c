//go:build linux

package provider

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	// changeTimeout limits create and delete. Some clouds' tools return only once the machine has started or stopped.
	changeTimeout = 5 * time.Minute
	// listTimeout leaves time for many pages of a rate-limited API.
	listTimeout = time.Minute
	// pipeTimeout is how long a process that the program has left behind may keep its output open.
	pipeTimeout = 5 * time.Second
	// maxListBytes is enough for 50 000 machines.
	maxListBytes = 16 << 20
)

// Program is a Provider that runs a program for each call. Its errors never contain a token. It is safe for concurrent
// use.
type Program struct {
	path          string
	changeTimeout time.Duration
	listTimeout   time.Duration
	pipeTimeout   time.Duration
}

// NewProgram returns the Program at a path, or of that name in $PATH.
func NewProgram(name string) (*Program, error) {
	path, err := exec.LookPath(name)
	if err != nil {
		return nil, fmt.Errorf("%w: name an executable file, without arguments", err)
	}
	if path, err = filepath.Abs(path); err != nil {
		return nil, err
	}
	return &Program{
		path:          path,
		changeTimeout: changeTimeout,
		listTimeout:   listTimeout,
		pipeTimeout:   pipeTimeout,
	}, nil
}

// Create implements Provider.
func (p *Program) Create(ctx context.Context, req CreateRequest) error {
	if err := p.run(ctx, verbCreate, req, p.changeTimeout, nil); err != nil {
		return fmt.Errorf("%s create %s: %w", p.path, req.Name, err)
	}
	return nil
}

// Delete implements Provider.
func (p *Program) Delete(ctx context.Context, req DeleteRequest) error {
	if err := p.run(ctx, verbDelete, req, p.changeTimeout, nil); err != nil {
		return fmt.Errorf("%s delete %s: %w", p.path, req.Name, err)
	}
	return nil
}

// List implements Provider. It fails unless every machine is valid and belongs to the cluster.
func (p *Program) List(ctx context.Context, req ListRequest) ([]Machine, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stdout := &limitedBuffer{exceeded: cancel}
	if err := p.run(ctx, verbList, req, p.listTimeout, stdout); err != nil {
		return nil, fmt.Errorf("%s list: %w", p.path, err)
	}
	machines, err := parseList(stdout.data, req.Cluster)
	if err != nil {
		return nil, fmt.Errorf("%s list: %s", p.path, sanitize(err.Error())) // err may quote the output
	}
	return machines, nil
}

// run runs the program once. The verb is its only argument, so that nothing from Git and no token reaches a command
// line. If stdout is nil, the output is discarded.
func (p *Program) run(ctx context.Context, verb string, req any, timeout time.Duration, stdout io.Writer) error {
	input, err := json.Marshal(req)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("killed after %s", timeout))
	defer cancel()
	var stderr tailBuffer
	cmd := exec.CommandContext(ctx, p.path, verb)
	cmd.Env = slices.DeleteFunc(os.Environ(), isServerVariable)
	cmd.Stdin = bytes.NewReader(append(input, '\n'))
	cmd.Stdout, cmd.Stderr = stdout, &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = p.pipeTimeout
	err = cmd.Run()
	switch {
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		return nil
	}
	if message := stderr.message(); message != "" {
		return fmt.Errorf("%w: %s", err, message)
	}
	return err
}

// isServerVariable reports whether NAME=VALUE configures the server. Such variables hold its tokens and its key, and
// would also configure an agent that the program starts.
func isServerVariable(variable string) bool {
	return strings.HasPrefix(variable, "MAINSTAY_") || strings.HasPrefix(variable, "SOPS_AGE_")
}

// limitedBuffer holds up to maxListBytes, and calls exceeded if there is more.
type limitedBuffer struct {
	data     []byte
	exceeded context.CancelCauseFunc
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if len(b.data)+len(p) > maxListBytes {
		err := fmt.Errorf("the output is larger than %d MiB", maxListBytes>>20)
		b.exceeded(err)
		return 0, err
	}
	b.data = append(b.data, p...)
	return len(p), nil
}
