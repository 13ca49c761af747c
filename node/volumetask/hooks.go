package volumetask

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// hooksDir has a file NAMESPACE/CLAIM.json for each claim whose after hooks are due.
	hooksDir = "hooks"
	// hookRetryInterval is how often after hooks that could not be started are tried again.
	hookRetryInterval = 10 * time.Second
	// defaultHookTimeout applies to a command without a timeout of its own.
	defaultHookTimeout = 30 * time.Second
)

var (
	errNotRun  = errors.New("could not be run")
	errPodGone = errors.New("the Pod is not on this node")
)

// betweenHooks runs the before hooks, work, and then the after hooks, whatever has failed. If the agent dies meanwhile,
// resumeHooks runs the after hooks. prepared tells work that there are before hooks, and that all have succeeded.
func (j *Job) betweenHooks(ctx context.Context, work func(prepared bool) error) (err error) {
	after := j.pendingHooks()
	if err := after.set(j.Hooks.After); err != nil {
		return fmt.Errorf("record the commands to run after the backup: %w", err)
	}
	defer func() { err = joinErrors(err, after.run(context.WithoutCancel(ctx))) }()
	prepared := len(j.Hooks.Before) > 0
	for _, command := range j.Hooks.Before {
		err := runHook(ctx, j.Runtime, command)
		if err != nil && !command.IgnoreError {
			return fmt.Errorf("the command before the backup %w", err)
		}
		prepared = prepared && err == nil
	}
	return work(prepared)
}

// joinErrors is like errors.Join, but the message is one line.
func joinErrors(first, second error) error {
	if first != nil && second != nil {
		return fmt.Errorf("%w; %w", first, second)
	}
	return cmp.Or(first, second)
}

// afterHooks are the after hooks of one claim that have yet to run. The user must hold the claim's lock.
type afterHooks struct {
	runtime Runtime
	file    string
}

func (j *Job) pendingHooks() afterHooks {
	return afterHooks{j.Runtime, filepath.Join(j.Dir, hooksDir, j.Task.Namespace, j.Task.Spec.Claim+".json")}
}

func (h afterHooks) set(commands []nodeproto.BackupCommand) error {
	if len(commands) == 0 {
		return os.RemoveAll(h.file)
	}
	return atomicfile.WriteJSON(h.file, commands)
}

// run runs all commands. Those that could not be started stay pending for as long as their Pod exists.
func (h afterHooks) run(ctx context.Context) (failure error) {
	var commands, left []nodeproto.BackupCommand
	err := atomicfile.ReadJSON(h.file, &commands)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return joinErrors(fmt.Errorf("read the commands to run after a backup: %w", err), h.set(nil))
	}
	for _, command := range commands {
		err := runHook(ctx, h.runtime, command)
		if errors.Is(err, errNotRun) && !errors.Is(err, errPodGone) {
			left = append(left, command)
		}
		if err != nil && !command.IgnoreError && failure == nil {
			failure = fmt.Errorf("the command after the backup %w", err)
		}
	}
	return joinErrors(failure, h.set(left))
}

// resumeHooks runs the after hooks that backups have left, even if their tasks are gone. It returns when none is left.
func (r *Runner) resumeHooks(ctx context.Context) {
	if r.cfg.Dir == "" {
		return
	}
	dir := filepath.Join(r.cfg.Dir, hooksDir)
	for {
		files, _ := fs.Glob(os.DirFS(dir), "*/*.json")
		for _, file := range files {
			claim := strings.TrimSuffix(file, ".json")
			unlock, free := r.claims.TryLock(claim)
			if !free {
				continue
			}
			err := afterHooks{r.cfg.Runtime, filepath.Join(dir, file)}.run(ctx)
			unlock()
			if err != nil && !errors.Is(err, errNotRun) {
				r.cfg.Log.Warn("cannot complete an interrupted backup", "claim", claim, "err", err)
			}
		}
		if len(files) == 0 || !backoff.Sleep(ctx, hookRetryInterval) {
			return
		}
	}
}

// runHook lets processes that the command has started run on, since one may hold a database's lock.
func runHook(ctx context.Context, rt Runtime, command nodeproto.BackupCommand) error {
	return runCommand(ctx, rt, command, func(ctx context.Context, id string) (int, error) {
		code, _, err := rt.Exec(ctx, id, command.Command)
		return code, err
	})
}

// runCommand calls exec with the ID of a command's container. The error completes the sentence "the command ...". It
// has none of the command's output, which may hold a secret.
func runCommand(
	ctx context.Context, rt Runtime, command nodeproto.BackupCommand,
	exec func(ctx context.Context, id string) (exitCode int, err error),
) error {
	place := fmt.Sprintf("in container %s of Pod %s", command.Container, command.Pod.Name)
	timeout := cmp.Or(command.Timeout.Duration, defaultHookTimeout)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	id, err := runningContainer(ctx, rt, command)
	if err != nil {
		return fmt.Errorf("%w %s: %w", errNotRun, place, err)
	}
	switch code, err := exec(ctx, id); {
	case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
		return fmt.Errorf("took longer than %s %s", timeout, place)
	case err != nil:
		return fmt.Errorf("%w %s: %w", errNotRun, place, err)
	case code == nodeproto.ExitNoPipefail:
		return fmt.Errorf("exited with code %d %s: if it has a pipe, it needs bash or a /bin/sh with pipefail",
			code, place)
	case code != 0:
		return fmt.Errorf("exited with code %d %s: run it there to see why", code, place)
	}
	return nil
}

func runningContainer(ctx context.Context, rt Runtime, command nodeproto.BackupCommand) (string, error) {
	pods, err := rt.Pods(ctx)
	if err != nil {
		return "", err
	}
	i := slices.IndexFunc(pods, func(pod runtime.Pod) bool { return pod.Pod.UID == command.Pod.UID })
	if i < 0 {
		return "", errPodGone
	}
	for _, container := range pods[i].Containers {
		if container.Name == command.Container && container.State == runtime.Running {
			return container.ID, nil
		}
	}
	return "", errors.New("the container is not running")
}
