package volumetask

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

// hookRuntime has one Pod. A command there prints its arguments. "fail" then fails, and "hang" hangs.
type hookRuntime struct {
	*runtimetest.Fake
	log      []string // commands and snapshots
	inUse    bool
	stopped  atomic.Bool
	downTill time.Time
	onExec   func(name string)
}

func (h *hookRuntime) Pods(context.Context) ([]runtime.Pod, error) {
	if time.Now().Before(h.downTill) {
		return nil, runtime.ErrUnresponsive
	}
	containers := []runtime.Container{{Name: "db", State: runtime.Running}}
	return []runtime.Pod{{Pod: &corev1.Pod{}, Containers: containers}}, nil
}

func (h *hookRuntime) Exec(ctx context.Context, id string, command []string) (int, []byte, error) {
	code, err := h.ExecSession(ctx, id, runtime.Command{Args: command}, runtime.Streams{Stdout: io.Discard})
	return code, nil, err
}

func (h *hookRuntime) ExecSession(ctx context.Context, _ string, c runtime.Command, s runtime.Streams) (int, error) {
	command := c.Args
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	if h.log = append(h.log, command[0]); h.onExec != nil {
		h.onExec(command[0])
	}
	_, err := io.WriteString(s.Stdout, strings.Join(command[1:], " "))
	switch command[0] {
	case "fail":
		return 1, nil
	case "hang":
		<-ctx.Done()
		return 0, ctx.Err()
	}
	return 0, err
}

func (h *hookRuntime) VolumeInUse(context.Context, string) (bool, error) {
	return h.inUse, nil
}

func (h *hookRuntime) wantLog(t testing.TB, want string) {
	t.Helper()
	if got := strings.Join(h.log, " "); got != want {
		t.Errorf("ran %q, want %q", got, want)
	}
	h.log = nil
}

func hookCommands(lines ...string) (commands []nodeproto.BackupCommand) {
	for _, line := range lines {
		commands = append(commands, nodeproto.BackupCommand{Container: "db", Command: strings.Fields(line)})
	}
	return commands
}

func newHookJob(t testing.TB) (*Job, *hookRuntime) {
	rt := &hookRuntime{Fake: runtimetest.NewFake(), inUse: true}
	cfg := Config{Runtime: rt, Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
	job := &Job{Config: cfg, Progress: func(int64, int64) {}}
	job.Task.Namespace, job.Task.Spec.Claim = "shop", "data"
	job.copySlot = make(chan struct{}, 1)
	job.stopPods = func(context.Context, types.NamespacedName) (func(), error) {
		rt.stopped.Store(true)
		return func() { rt.stopped.Store(false) }, nil
	}
	job.Volume = &corev1.PersistentVolume{}
	job.Volume.Name = "first"
	job.Volume.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: provision.LocalVolumes}
	job.Volume.Spec.NodeAffinity = provision.VolumeAffinityFor("n1")
	rt.SetVolumeDir(t.TempDir())
	return job, rt
}

func TestAfterHooksRunWhateverFails(t *testing.T) {
	for name, tc := range map[string]struct{ before, after, work, wantLog, wantErr string }{
		"nothing":      {"lock", "note", "", "lock work note unlock", ""},
		"before":       {"fail", "note", "", "fail note unlock", "before the backup exited with code 1"},
		"timeout":      {"hang", "note", "", "hang note unlock", "took longer than 30s"},
		"cancellation": {"lock", "note", "cancel", "lock work note unlock", "canceled"},
		"after":        {"lock", "fail", "", "lock work fail unlock", "after the backup exited with code 1"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				job, rt := newHookJob(t)
				job.Hooks.Before, job.Hooks.After = hookCommands(tc.before), hookCommands(tc.after, "unlock")
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				err := job.betweenHooks(ctx, func(bool) error {
					if rt.log = append(rt.log, "work"); tc.work == "cancel" {
						cancel()
					}
					return ctx.Err()
				})
				err = errors.Join(err, job.pendingHooks().run(t.Context()))
				if (err == nil) != (tc.wantErr == "") || err != nil && !strings.Contains(err.Error(), tc.wantErr) {
					t.Errorf("error = %v, want %q", err, tc.wantErr)
				}
				rt.wantLog(t, tc.wantLog)
			})
		})
	}
}

func TestP15IgnoredFailureOfAHookPreparesNothing(t *testing.T) {
	for before, want := range map[string]bool{"lock": true, "fail": false} {
		job, _ := newHookJob(t)
		job.Hooks.Before = hookCommands(before, "note")
		job.Hooks.Before[0].IgnoreError = true
		var got bool
		err := job.betweenHooks(t.Context(), func(prepared bool) error { got = prepared; return nil })
		if err != nil || got != want {
			t.Errorf("after %s: prepared = %v, error = %v", before, got, err)
		}
	}
}

func TestAfterHooksRunAfterACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		job, rt := newHookJob(t)
		job.Hooks.Before, job.Hooks.After = hookCommands("lock"), hookCommands("unlock")
		crashed := make(chan struct{})
		defer close(crashed)
		go job.betweenHooks(t.Context(), func(bool) error { <-crashed; return nil })
		synctest.Wait()
		rt.downTill = time.Now().Add(time.Minute)

		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		_ = New(Config{Runtime: rt, Dir: job.Dir, Log: job.Log}).Run(ctx, Agent{})
		rt.wantLog(t, "lock unlock")
	})
}
