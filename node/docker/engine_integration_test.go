//go:build integration

package docker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// snapshot returns what the engine shows of a container. If it is the same before and after, the container was not
// touched.
func (f *fixture) snapshot(t *testing.T, id string) string {
	t.Helper()
	var seen struct {
		Id, Name string
		State    any
		Config   any
	}
	f.host.API(t, "GET", "/containers/"+id+"/json", nil, &seen)
	out, err := json.Marshal(seen)
	check(t, err)
	return string(out)
}

// TestEngineRestartsTouchNoContainer checks P5: with live-restore, the engine may stop, crash or hang.
func TestEngineRestartsTouchNoContainer(t *testing.T) {
	f := newFixture(t)
	p := pod("steady", "sleep", "600")
	f.run(t, p)
	want := f.listedPod(t, f.Runtime, p)
	f.host.StopEngine(t)
	if _, err := f.Pods(t.Context()); err == nil {
		t.Error("Pods were listed although the engine is stopped")
	}
	f.host.StartEngine(t)
	f.host.KillEngine(t)
	f.host.StartEngine(t)
	check(t, f.start(t, p, 0))
	sameSandbox := cmp.Comparer(func(a, b runtime.Sandbox) bool { return a == b })
	for _, r := range []*Runtime{f.Runtime, f.reopen(t)} {
		if diff := cmp.Diff(want, f.listedPod(t, r, p), sameSandbox); diff != "" {
			t.Errorf("after two restarts (-want +got):\n%s", diff)
		}
	}
}

func TestHungEngineTimesOut(t *testing.T) {
	f := newFixture(t)
	p := pod("hung", "sleep", "600")
	c := f.run(t, p)
	f.host.FreezeEngine(t)
	defer f.host.ThawEngine(t)
	brief, stop := engine.WithTimeout(t.Context(), time.Second, "list Pods") // instead of ReadTimeout
	defer stop()
	if _, err := f.Pods(brief); !errors.Is(err, runtime.ErrUnresponsive) {
		t.Errorf("error = %v, want that the engine did not respond", err)
	}
	ctx, cancel := context.WithTimeoutCause(t.Context(), time.Second, errors.New("probe timed out"))
	defer cancel()
	_, _, err := f.Exec(ctx, c.ID, []string{"true"})
	if err == nil || !strings.Contains(err.Error(), "probe timed out") {
		t.Errorf("exec: %v", err)
	}
}

// TestForeignContainersAreUntouched checks P12 for containers.
func TestForeignContainersAreUntouched(t *testing.T) {
	f := newFixture(t)
	p := pod("mine", "sleep", "600")
	create := func(name string, labels map[string]string) string {
		config := &container.Config{Image: busybox, Cmd: []string{"sleep", "600"}, Labels: labels}
		id, err := f.startBare(t.Context(), name, config, &container.HostConfig{})
		check(t, err)
		return id
	}
	foreign, err := f.engine.ContainerLabels(p, "main", 1)
	check(t, err)
	foreign[engine.LabelCluster] = "other" // all other labels are the same as ours
	others := map[string]string{
		"without labels":    create("bystander", nil),
		"with our name":     create(engine.ContainerName(p, "main", 0), nil),
		"another cluster's": create("neighbour", foreign),
		"half our labels":   create("pretender", map[string]string{engine.LabelCluster: cluster}),
		"of a committed image": create("copy", map[string]string{
			engine.LabelCluster:   cluster,
			engine.LabelUID:       string(p.UID),
			engine.LabelContainer: "main",
			engine.LabelAttempt:   "2",
			engine.LabelPod:       p.Name,
			engine.LabelNamespace: p.Namespace,
			engine.LabelCreated:   time.Now().Add(-time.Minute).UTC().Format(time.RFC3339Nano),
		}),
	}
	before := map[string]string{}
	for what, id := range others {
		before[what] = f.snapshot(t, id)
	}

	if err := f.start(t, p, 0); err == nil || !strings.Contains(err.Error(), "does not manage") {
		t.Errorf("starting a container whose name is taken: %v", err)
	}
	check(t, f.start(t, p, 1))
	if found := f.listedPod(t, f.Runtime, p); len(found.Containers) != 1 {
		t.Errorf("containers of the Pod: %+v", found.Containers)
	}
	check(t, f.RemovePod(t.Context(), p.UID))
	check(t, f.Cleanup(t.Context()))

	for what, id := range others {
		if after := f.snapshot(t, id); after != before[what] {
			t.Errorf("a container %s was touched:\n%s\n%s", what, before[what], after)
		}
	}
}

func TestPodsRecoverFromCrashesAndDrift(t *testing.T) {
	f := newFixture(t)
	p := pod("crash", "sleep", "600")
	check(t, f.pause.Load(t.Context()))
	created, err := f.createSandbox(t.Context(), p)
	check(t, err)

	t.Run("a sandbox that was not started", func(t *testing.T) {
		s, err := f.reopen(t).EnsureSandbox(t.Context(), p)
		if !errors.Is(err, runtime.ErrNotConfigured) {
			t.Errorf("before Configure: %+v, %v", s, err)
		}
		if s, err = f.EnsureSandbox(t.Context(), p); err != nil || s.ID == "" || !s.IP.IsValid() {
			t.Errorf("sandbox %+v, %v; created was %s", s, err, created)
		}
	})
	t.Run("a container that was not started", func(t *testing.T) {
		s, err := f.EnsureSandbox(t.Context(), p)
		check(t, err)
		cfg := runtime.ContainerConfig{Pod: p, Container: &p.Spec.Containers[0], Command: p.Spec.Containers[0].Command}
		mounts, err := f.mounter.prepareMounts(t.Context(), s, cfg)
		check(t, err)
		config, host, err := f.containerConfig(s, cfg, mounts)
		check(t, err)
		id, _, err := f.engine.Create(t.Context(), engine.ContainerName(p, "main", 0), config, host)
		check(t, err)
		if c := f.container(t, p); c.ID != id || c.State != runtime.Created {
			t.Errorf("listed as %+v", c)
		}
		check(t, f.start(t, p, 0))
		if c := f.container(t, p); c.ID != id || c.State != runtime.Running {
			t.Errorf("started as %+v, want %s", c, id)
		}
	})
	t.Run("a container that was renamed", func(t *testing.T) {
		want := f.container(t, p)
		f.host.API(t, "POST", "/containers/"+want.ID+"/rename?name=something", nil, nil)
		if got := f.container(t, p); got.ID != want.ID || got.Name != "main" {
			t.Errorf("listed as %+v", got)
		}
	})
	t.Run("a sandbox that was renamed", func(t *testing.T) {
		want := f.listedPod(t, f.Runtime, p).Sandbox
		f.host.API(t, "POST", "/containers/"+want.ID+"/rename?name=other", nil, nil)
		if got, err := f.EnsureSandbox(t.Context(), p); err != nil || got != want {
			t.Errorf("sandbox %+v (%v), want %+v", got, err, want)
		}
	})
	t.Run("a sandbox that was removed", func(t *testing.T) {
		old := f.listedPod(t, f.Runtime, p)
		f.host.API(t, "DELETE", "/containers/"+old.Sandbox.ID+"?force=1", nil, nil)
		lost := f.listedPod(t, f.Runtime, p)
		if lost.Sandbox.ID != "" || lost.Pod.Name != p.Name || len(lost.Pod.Spec.Containers) != 1 {
			t.Errorf("the Pod is listed as %+v", lost)
		}
		s, err := f.EnsureSandbox(t.Context(), p)
		check(t, err)
		if now := f.listedPod(t, f.Runtime, p); now.Sandbox != s || now.Containers[0].State != runtime.Exited {
			t.Errorf("after EnsureSandbox: %+v", now)
		}
	})
	t.Run("a sandbox that was restarted", func(t *testing.T) {
		old := f.listedPod(t, f.Runtime, p).Sandbox
		f.host.API(t, "POST", "/containers/"+old.ID+"/restart?t=0", nil, nil)
		if f.listedPod(t, f.Runtime, p).Sandbox.Running {
			t.Error("the restarted sandbox counts as running, but its containers have the former network")
		}
		if s, err := f.EnsureSandbox(t.Context(), p); err != nil || s.ID == old.ID {
			t.Errorf("sandbox %+v (%v) after %+v", s, err, old)
		}
	})
	t.Run("a pruned sandbox image", func(t *testing.T) {
		check(t, f.RemovePod(t.Context(), p.UID))
		f.host.API(t, "DELETE", "/images/"+f.pause.Name+"?force=1", nil, nil)
		_, err := f.EnsureSandbox(t.Context(), p)
		check(t, err)
	})
}

func TestUnchangedContainersAreInspectedOnce(t *testing.T) {
	f := newFixture(t)
	f.run(t, pod("idle", "sleep", "600"))
	for range f.Events(t.Context()) {
		f.listedPod(t, f.Runtime, pod("idle"))
		before := f.inspections(t)
		f.listedPod(t, f.Runtime, pod("idle"))
		if after := f.inspections(t); after != before {
			t.Errorf("containers were inspected again: %s, before %s", after, before)
		}
		break
	}
}

// inspections returns when each container was last inspected.
func (f *fixture) inspections(t *testing.T) string {
	t.Helper()
	return fmt.Sprint(f.engine.Cache.Inspections())
}

func TestRemovePodDeletesFiles(t *testing.T) {
	f := newFixture(t)
	p := pod("files", "sleep", "600")
	f.run(t, p)
	dir, err := f.volumes.PodDir(string(p.UID))
	check(t, err)
	if _, err := os.Stat(dir); err != nil {
		t.Fatal(err)
	}
	check(t, f.RemovePod(t.Context(), p.UID))
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%s: %v", dir, err)
	}
	if ports, err := f.current().Addresses(); err != nil || len(ports) != 0 {
		t.Errorf("ports %v, %v", ports, err)
	}
}

// P13: an older agent may have created a container without a mount for the image's VOLUME, and never started it.
func TestAdoptionRequiresAllMounts(t *testing.T) {
	f := sharedFixture(t)
	config := &container.Config{Image: busybox, Cmd: []string{"true"}}
	host := &container.HostConfig{NetworkMode: "none"}
	created, err := f.engine.API().ContainerCreate(t.Context(), config, host, nil, nil, "")
	check(t, err)
	if got, err := f.engine.Adopt(t.Context(), created.ID, config, host); got == nil || err != nil {
		t.Fatalf("the same container is not adopted: %v", err)
	}
	host.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: t.TempDir(), Target: "/data"}}
	if got, err := f.engine.Adopt(t.Context(), created.ID, config, host); got != nil || err != nil {
		t.Errorf("a container without the mount is adopted, or: %v", err)
	}
}
