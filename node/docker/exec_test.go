//go:build integration

package docker

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// processList returns all processes of a container, including zombies, except ps itself.
func (f *fixture) processList(t *testing.T, id string) string {
	t.Helper()
	_, out, err := f.Exec(t.Context(), id, []string{"ps", "-o", "stat,args"})
	check(t, err)
	isPS := func(line string) bool { return strings.Contains(line, "ps -o") }
	return strings.Join(slices.DeleteFunc(strings.Split(string(out), "\n"), isPS), "\n")
}

// Otherwise each run of a probe could leave processes behind, until the container reaches its limit.
func TestProbeLeavesNoProcesses(t *testing.T) {
	f := sharedFixture(t)
	for name, tc := range map[string]struct {
		main  string // the container's first process, which becomes the parent of orphans
		probe string
		hangs bool
	}{
		"the child of a shell that hangs":     {"exec sleep 600", "sleep 1000; true", true},
		"a pipe that hangs":                   {"exec sleep 600", "echo $(sleep 1000) | cat; sleep 2000", true},
		"what closed its output and hangs":    {"exec sleep 600", "exec sleep 1000 >&- 2>&-", true},
		"what has no environment and hangs":   {"exec sleep 600", "exec env -i sleep 1000", true},
		"what is left in the background":      {"sleep 600; true", "sleep 1000 >/dev/null 2>&1 & true", false},
		"likewise, without an environment":    {"sleep 600; true", "env -i sleep 1000 >/dev/null 2>&1 & true", false},
		"likewise, in a session of its own":   {"sleep 600; true", "setsid sleep 1000 >/dev/null 2>&1 & true", false},
		"what keeps starting others":          {"sleep 600; true", "while :; do sleep 0.01; done", true},
		"nothing, beside the container's own": {"sleep 600 & sleep 601; true", "true", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			id := f.run(t, pod(strings.ReplaceAll(strings.Map(keepLetters, name), " ", "-"), "sh", "-c", tc.main)).ID
			before := f.processList(t, id)
			limit := time.Minute
			if tc.hangs {
				limit = 2 * time.Second
			}
			_, _, err := f.Probe(t.Context(), id, []string{"sh", "-c", tc.probe}, limit)
			if errors.Is(err, runtime.ErrProbeTimeout) != tc.hangs {
				t.Errorf("error = %v", err)
			}
			if after := f.processList(t, id); after != before {
				t.Errorf("processes are\n%s\nwere\n%s", after, before)
			}
		})
	}
}

// Otherwise a busy engine or a small CPU limit would cause restarts of healthy containers.
func TestProbeTimeoutExcludesStartup(t *testing.T) {
	const timeout = 5 * time.Second
	f := newFixture(t)
	id := f.run(t, pod("slow", "sleep", "600")).ID
	f.host.FreezeEngine(t)
	done := make(chan error, 1)
	go func() {
		_, _, err := f.Probe(t.Context(), id, []string{"true"}, timeout)
		done <- err
	}()
	time.Sleep(timeout + time.Second) // simulates an engine that is slow to start the command
	f.host.ThawEngine(t)
	check(t, <-done)
}

// A container that creates its own cgroups, such as one with systemd, moves its first process into one of them.
func TestProbeIsKilledInNestedCgroup(t *testing.T) {
	f := sharedFixture(t)
	id := f.run(t, pod("moved", "sleep", "600")).ID
	group, err := f.cgroupOf(t.Context(), id)
	check(t, err)
	first, err := os.ReadFile(filepath.Join(group, "cgroup.procs"))
	check(t, err)
	check(t, os.Mkdir(filepath.Join(group, "inner"), 0o755))
	check(t, os.WriteFile(filepath.Join(group, "inner", "cgroup.procs"), bytes.TrimSpace(first), 0o644))
	before := f.processList(t, id)
	_, _, err = f.Probe(t.Context(), id, []string{"sleep", "1000"}, time.Second)
	if !errors.Is(err, runtime.ErrProbeTimeout) {
		t.Errorf("error = %v", err)
	}
	if after := f.processList(t, id); after != before {
		t.Errorf("processes are\n%s\nwere\n%s", after, before)
	}
}

func TestHookProcessesKeepRunning(t *testing.T) {
	f := sharedFixture(t)
	id := f.run(t, pod("hook", "sleep", "600")).ID
	_, _, err := f.Exec(t.Context(), id, []string{"sh", "-c", "sleep 1000 >/dev/null 2>&1 &"})
	check(t, err)
	_, _, err = f.Probe(t.Context(), id, []string{"true"}, time.Minute)
	check(t, err)
	if now := f.processList(t, id); !strings.Contains(now, "sleep 1000") {
		t.Errorf("processes are\n%s", now)
	}
}

// An agent that is killed while a probe runs leaves its processes behind, and a busy engine may start a command after
// the probe's timeout.
func TestProbeKillsEarlierLeftovers(t *testing.T) {
	f := sharedFixture(t)
	id := f.run(t, pod("late", "sleep", "600")).ID
	before := f.processList(t, id)
	for try, ends := range map[string]bool{
		id + ".another.7":                      true,
		id + "." + f.agentID + ".0":            true,
		"of-a-container-in-this-one.another.7": false,
	} {
		created, err := f.engine.API().ContainerExecCreate(t.Context(), id, container.ExecOptions{
			Cmd: []string{"sleep", "1000"},
			Env: []string{probeEnv + try},
		})
		check(t, err)
		check(t, f.engine.API().ContainerExecStart(t.Context(), created.ID, container.ExecStartOptions{Detach: true}))
		if now := f.processList(t, id); now == before {
			t.Fatalf("there is no other probe:\n%s", now)
		}
		_, _, err = f.Probe(t.Context(), id, []string{"true"}, time.Minute)
		check(t, err)
		now := f.processList(t, id)
		if (now == before) != ends {
			t.Errorf("after probe %s, processes are\n%s\nwere\n%s", try, now, before)
		}
		before = now
	}
}

// The end of a command's output is not the end of the command.
func TestProbeReportsExitCodeAfterClosedOutput(t *testing.T) {
	f := sharedFixture(t)
	id := f.run(t, pod("quiet", "sleep", "600")).ID
	code, _, err := f.Probe(t.Context(), id, []string{"sh", "-c", "exec >&- 2>&-; sleep 1; exit 3"}, time.Minute)
	if code != 3 || err != nil {
		t.Errorf("exit code %d, %v", code, err)
	}
}

func TestHungCommandsAreKilled(t *testing.T) {
	f := sharedFixture(t)
	c := f.run(t, pod("probe", "sleep", "600"))
	ctx, timeOut := context.WithCancelCause(t.Context())
	defer timeOut(nil)
	done := make(chan error, 1)
	go func() {
		_, _, err := f.Exec(ctx, c.ID, []string{"sleep", "599"})
		done <- err
	}()
	// The time must run out only once the command runs: a busy engine could otherwise start it after the kill.
	for deadline := time.Now().Add(hangGuard); !strings.Contains(f.processList(t, c.ID), "sleep 599"); {
		if time.Now().After(deadline) {
			t.Fatal("the command does not start")
		}
	}
	timeOut(context.DeadlineExceeded)
	if err := <-done; !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("error = %v, want the deadline", err)
	}
	_, out, err := f.Exec(t.Context(), c.ID, []string{"sh", "-c", "ps | grep -c 'sleep [5]99'"})
	if err != nil || string(out) != "0\n" {
		t.Errorf("processes left: %q (%v)", out, err)
	}
	_, out, err = f.Exec(t.Context(), c.ID, []string{"sh", "-c", "yes | head -c 100000"})
	if err != nil || len(out) != maxOutput {
		t.Errorf("%d bytes of output are kept (%v), want %d", len(out), err, maxOutput)
	}
}
