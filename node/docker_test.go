//go:build integration

package node

import (
	"context"
	"fmt"
	"iter"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/docker"
	"github.com/mainstay-cluster/mainstay/node/features"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

func TestMain(m *testing.M) { testhost.Main(m) }

const busybox = "busybox:1"

// exitEvents holds the IDs of the containers whose exit an agent has received as an event.
var exitEvents sync.Map

// exitRecorder fills exitEvents.
type exitRecorder struct{ runtime.Engine }

func (r exitRecorder) Events(ctx context.Context) iter.Seq2[runtime.Event, error] {
	return func(yield func(runtime.Event, error) bool) {
		for event, err := range r.Engine.Events(ctx) {
			exitEvents.Store(event.Exited, true)
			if !yield(event, err) {
				return
			}
		}
	}
}

// onDocker starts an agent on the test's own Docker Engine. stop stops the agent, and may be called repeatedly.
func onDocker(t testing.TB, h *testhost.Host, s *server) (stop func()) {
	t.Helper()
	rt, err := docker.New(docker.Config{
		Cluster: "c1",
		Host:    h.DockerHost(),
		DataDir: filepath.Join(h.Dir, "mainstay"),
		NodeIP:  netip.MustParseAddr("192.0.2.7"),
		Log:     quiet(),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() {
		done <- Run(ctx, Config{
			Name:     "n1",
			Cluster:  "c1",
			NodeIP:   netip.MustParseAddr("192.0.2.7"),
			DataDir:  filepath.Join(h.Dir, "agent"),
			Client:   nodeproto.NewWithTransport(s, "http://server"),
			Runtime:  exitRecorder{rt},
			Features: features.Config{Runtime: exitRecorder{rt}}.List,
			Log:      quiet(),
		})
	}()
	stopped := false
	stop = func() {
		if stopped {
			return
		}
		stopped = true
		cancel()
		if err := <-done; err != nil {
			t.Errorf("agent ended with %v", err)
		}
		rt.Close()
	}
	t.Cleanup(func() {
		stop()
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
		defer cancel()
		rt, err := docker.New(docker.Config{
			Cluster: "c1",
			Host:    h.DockerHost(),
			DataDir: filepath.Join(h.Dir, "mainstay"),
			Log:     quiet(),
		})
		if err == nil {
			err = rt.Cleanup(ctx)
		}
		if err != nil {
			t.Errorf("cleanup: %v", err)
		}
	})
	return stop
}

// until waits until ok returns true, checking after each change on the server. It also polls, because Events and
// node statuses arrive without waking anybody. It returns how long that took.
func (s *server) until(t testing.TB, what string, ok func() bool) time.Duration {
	t.Helper()
	start := time.Now()
	timeout := time.After(2 * time.Minute)
	for {
		s.mu.Lock()
		changed := s.changed
		s.mu.Unlock()
		if ok() {
			return time.Since(start)
		}
		select {
		case <-changed:
		case <-time.After(50 * time.Millisecond):
		case <-timeout:
			t.Fatalf("not %s after %s: %s", what, time.Since(start), s.overview())
		}
	}
}

// overview describes all Pods for a failed test.
func (s *server) overview() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var lines []string
	for _, pod := range s.pods {
		lines = append(lines, pod.Name+": "+describe(&pod.Status)+fmt.Sprint(pod.Status.ContainerStatuses))
	}
	return strings.Join(lines, "\n")
}

// registered reports whether an agent has registered n times.
func (s *server) registered(n int) func() bool {
	return func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.registrations == n
	}
}

func busyboxPod(name string) *corev1.Pod {
	return aPod(name, func(p *corev1.Pod) {
		p.Spec.Containers[0].Image = busybox
		p.Spec.Containers[0].Command = []string{"sleep", "3600"}
		p.Spec.TerminationGracePeriodSeconds = new(int64)
	})
}

// TestPodLifecycleOnDocker takes a Pod through its life on a real engine: started, killed, adopted by another agent,
// removed.
func TestPodLifecycleOnDocker(t *testing.T) {
	h := testhost.Local(t)
	h.BusyboxImage(t, busybox)
	s := newServer()
	stop := onDocker(t, h, s)
	shows := func(want string) func() bool { return func() bool { return s.show("uid-web") == want } }
	s.bind(busyboxPod("web"))
	t.Log("ready after", s.until(t, "ready", shows("Running app#0:Ready")))
	idNow := func() string {
		return strings.TrimPrefix(s.status("uid-web").ContainerStatuses[0].ContainerID, runtime.ContainerIDPrefix)
	}
	id := idNow()
	h.API(t, "POST", "/containers/"+id+"/kill", nil, nil)
	t.Log("restarted after", s.until(t, "restarted", shows("Running app#1:Ready")))
	s.until(t, "notified by Docker's event", func() bool {
		_, notified := exitEvents.Load(id)
		return notified
	})
	id = idNow()
	stop()
	stop = onDocker(t, h, s)
	s.until(t, "registered again", s.registered(2))
	if got := idNow(); got != id {
		t.Errorf("container %s became %s when the agent was restarted", id, got)
	}
	s.delete("uid-web", 1)
	t.Log("removed after", s.until(t, "removed", func() bool { return !s.has("uid-web") }))
	stop()
}

// A Pod that waits for the host port of a stopping Pod gets it once that Pod has terminated.
func TestHostPortPassesFromPodToPod(t *testing.T) {
	h := testhost.Local(t)
	h.BusyboxImage(t, busybox)
	s := newServer()
	onDocker(t, h, s)
	first := busyboxPod("first")
	second := busyboxPod("second")
	for _, p := range []*corev1.Pod{first, second} {
		p.Spec.Containers[0].Ports = []corev1.ContainerPort{{ContainerPort: 80, HostPort: 7000}}
	}
	s.bind(first)
	s.until(t, "running", func() bool { return s.show(first.UID) == "Running app#0:Ready" })
	id := strings.TrimPrefix(s.status(first.UID).ContainerStatuses[0].ContainerID, runtime.ContainerIDPrefix)
	s.delete(first.UID, 3600) // as process 1, sleep ignores SIGTERM
	s.bind(second)
	s.until(t, "waiting", func() bool { return slices.Contains(s.eventReasons("second"), "FailedCreatePodSandBox") })
	h.API(t, "POST", "/containers/"+id+"/kill", nil, nil)
	t.Log("passed on after", s.until(t, "running", func() bool { return s.show(second.UID) == "Running app#0:Ready" }))
}

// BenchmarkFiftyPodsOnDocker measures how long 50 Pods take from assignment until all are reported Ready.
func BenchmarkFiftyPodsOnDocker(b *testing.B) {
	h := testhost.Local(b)
	h.BusyboxImage(b, busybox)
	s := newServer()
	onDocker(b, h, s)
	s.until(b, "registered", s.registered(1))
	for b.Loop() {
		var pods []*corev1.Pod
		for i := range 50 {
			pods = append(pods, busyboxPod(fmt.Sprintf("p%d", i)))
		}
		s.bind(pods...)
		unready := func(p *corev1.Pod) bool { return s.show(p.UID) != "Running app#0:Ready" }
		s.until(b, "ready", func() bool { return !slices.ContainsFunc(pods, unready) })
		b.StopTimer()
		for _, p := range pods {
			s.delete(p.UID, 1)
		}
		left := func(p *corev1.Pod) bool { return s.has(p.UID) }
		s.until(b, "removed", func() bool { return !slices.ContainsFunc(pods, left) })
		b.StartTimer()
	}
}
