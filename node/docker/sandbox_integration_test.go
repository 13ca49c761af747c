//go:build integration

package docker

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/volume"
)

func TestPausedSandboxIsResumed(t *testing.T) {
	f := newFixture(t)
	p := pod("frozen", "sleep", "600")
	f.run(t, p)
	want := f.listedPod(t, f.Runtime, p)
	f.host.API(t, "POST", "/containers/"+want.Sandbox.ID+"/pause", nil, nil)
	if f.listedPod(t, f.Runtime, p).Sandbox.Running {
		t.Fatal("a paused sandbox is listed as running")
	}
	if s, err := f.EnsureSandbox(t.Context(), p); err != nil || s != want.Sandbox {
		t.Errorf("sandbox %+v (%v), want %+v", s, err, want.Sandbox)
	}
	wantID := want.Containers[0].ID
	if got := f.listedPod(t, f.Runtime, p); got.Sandbox != want.Sandbox || got.Containers[0].ID != wantID {
		t.Errorf("then the Pod is listed as %+v, want %+v", got, want)
	}
}

// A sandbox without its host port is not ready, even for an agent that was restarted meanwhile. A Pod that has
// terminated releases its port.
func TestSandboxWaitsForHostPort(t *testing.T) {
	f := sharedFixture(t)
	first := pod("first", "true")
	second := pod("second", "cat", "/etc/hosts")
	port := corev1.ContainerPort{ContainerPort: 80, HostPort: 7000, Protocol: corev1.ProtocolTCP}
	for _, p := range []*corev1.Pod{first, second} {
		p.Spec.Containers[0].Ports = []corev1.ContainerPort{port}
	}
	f.run(t, first)
	f.awaitExit(t, first)
	_, err := f.EnsureSandbox(t.Context(), second)
	if err == nil || !strings.Contains(err.Error(), "host port 7000/tcp is already in use") {
		t.Fatalf("two Pods want one host port: %v", err)
	}
	for _, r := range []*Runtime{f.Runtime, f.reopen(t)} {
		if got := f.listedPod(t, r, second).Sandbox; got.Running {
			t.Errorf("the sandbox is listed as %+v", got)
		}
	}
	check(t, f.EndSandbox(t.Context(), first.UID))
	out := f.output(t, second)
	if address := f.listedPod(t, f.Runtime, second).Sandbox.IP.String(); !strings.Contains(out, address+"\tsecond\n") {
		t.Errorf("at %s, /etc/hosts is\n%s", address, out)
	}
}

// If the agent is killed while it stops a sandbox, it completes the cleanup after its restart only if the sandbox still
// runs.
func TestSandboxIsStoppedLast(t *testing.T) {
	p := pod("last")
	stub := http.NewServeMux()
	r := stubEngine(t, newestAPI, stub)
	labels, err := r.engine.ContainerLabels(p, engine.SandboxName, 0)
	check(t, err)
	dir, err := r.volumes.PodDir(string(p.UID))
	check(t, err)
	inMemory := &corev1.EmptyDirVolumeSource{Medium: corev1.StorageMediumMemory}
	p.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: corev1.VolumeSource{EmptyDir: inMemory}}}
	_, err = volume.ForPod(p, dir).Source("v")
	check(t, err)
	t.Cleanup(func() { check(t, host.UnmountAndRemove(dir)) })
	stub.HandleFunc("GET /containers/json", func(w http.ResponseWriter, _ *http.Request) {
		respondJSON(w, []container.Summary{{
			ID:      "s",
			Labels:  labels,
			Created: time.Now().Unix(),
			State:   container.StateRunning,
		}})
	})
	stopped := false
	stub.HandleFunc("POST /containers/s/stop", func(w http.ResponseWriter, _ *http.Request) {
		stopped = true
		if left, err := host.MountsBelow(dir); err != nil || len(left) > 0 {
			t.Errorf("the sandbox is stopped before %v is unmounted (%v)", left, err)
		}
		w.WriteHeader(http.StatusNoContent)
	})
	if check(t, r.EndSandbox(t.Context(), p.UID)); !stopped {
		t.Error("the sandbox is not stopped")
	}
}

func TestSandboxListsSocketsOfItsContainers(t *testing.T) {
	f := sharedFixture(t)
	p := pod("listener", "sleep", "600")
	c := f.run(t, p)
	_, _, err := f.Exec(t.Context(), c.ID, []string{"httpd", "-p", "8080"}) // it listens before it forks
	check(t, err)
	restarted := f.reopen(t)
	got, err := restarted.Listening(f.listedPod(t, restarted, p).Sandbox)
	if err != nil || fmt.Sprint(got) != "[0.0.0.0:8080]" {
		t.Errorf("sockets = %v, %v, want 0.0.0.0:8080", got, err)
	}
}

func TestP13ContainerOfDeadSandboxStopsGracefully(t *testing.T) {
	f := sharedFixture(t)
	p := pod("orphan", "sh", "-c", "trap 'sleep 2; exit 7' TERM; touch /ready; sleep 600 & wait")
	await := []string{"sh", "-c", "until [ -e /ready ]; do sleep .05; done"}
	_, _, err := f.Probe(t.Context(), f.run(t, p).ID, await, hangGuard)
	check(t, err)
	check(t, f.engine.Stop(t.Context(), f.listedPod(t, f.Runtime, p).Sandbox.ID, 0))
	_, err = f.EnsureSandbox(t.Context(), p)
	check(t, err)
	if code := f.container(t, p).ExitCode; code != 7 {
		t.Errorf("exit code = %d, want that of its signal handler", code)
	}
}
