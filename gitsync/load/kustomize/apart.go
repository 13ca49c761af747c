package kustomize

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Command is the argument with which a program re-executes itself in order to call Serve.
const Command = "build-kustomization"

// MaxTime limits one build. It counts CPU time, so load on the machine does not matter. Building 5 000 objects takes
// half a minute.
const MaxTime = 2 * time.Minute

const (
	// maxMemory limits the memory of a build. It is a hundred times the size of the largest allowed input.
	maxMemory = 3 << 30
	// maxAnswer leaves room for the largest allowed output: JSON objects that are encoded again in the JSON answer.
	maxAnswer = 256 << 20
	// niceness gives other processes on the machine priority over the build.
	niceness = 10
)

var (
	// ErrTooMuch means that a build was killed because it took too much time or memory.
	ErrTooMuch = errors.New("kustomize takes too much time or memory")
	// ErrNotBegun means that the child process could not be started. The kustomization is not at fault.
	ErrNotBegun = errors.New("start a process for kustomize")
)

type answer struct {
	Objects [][]byte
	Error   string
}

// BuildApart is like Build but runs in a child process, because the kustomize library cannot be interrupted. The
// process is killed when ctx ends, or when it takes too much time or memory. program is started with the argument
// Command and must then call Serve.
func BuildApart(ctx context.Context, program string, task Task) ([][]byte, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, Command)
	cmd.Env = []string{"GOMAXPROCS=1", fmt.Sprint("GOMEMLIMIT=", maxMemory/2)} // inherits no credentials
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	in, errIn := cmd.StdinPipe()
	out, errOut := cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotBegun, err)
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotBegun, err)
	}
	errIn = errors.Join(json.NewEncoder(in).Encode(task), in.Close())
	var got answer
	errOut = json.NewDecoder(io.LimitReader(out, maxAnswer)).Decode(&got)
	cancel() // it has answered, or never will
	_ = cmd.Wait()
	switch {
	case errIn != nil || errOut != nil:
		return nil, ErrTooMuch
	case got.Error != "":
		return nil, errors.New(got.Error)
	}
	return got.Objects, nil
}

// Serve is the child side of BuildApart: it runs one task. The process must not do anything else.
func Serve(in io.Reader, out io.Writer) error {
	// These two calls only benefit other processes, and some containers forbid them, so errors are ignored.
	_ = unix.Setpriority(unix.PRIO_PGRP, 0, niceness) // PRIO_PROCESS would affect only one thread
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0)
	seconds := uint64(MaxTime / time.Second)
	err := errors.Join(
		unix.Setrlimit(unix.RLIMIT_DATA, &unix.Rlimit{Cur: maxMemory, Max: maxMemory}),
		unix.Setrlimit(unix.RLIMIT_CPU, &unix.Rlimit{Cur: seconds, Max: seconds}),
	)
	if err != nil {
		return fmt.Errorf("limit this process: %w", err)
	}
	var task Task
	if err := json.NewDecoder(in).Decode(&task); err != nil {
		return fmt.Errorf("read what to build: %w", err)
	}
	var result answer
	if result.Objects, err = Build(task); err != nil {
		result.Error = err.Error()
	}
	return json.NewEncoder(out).Encode(result)
}
