package session

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

var quiet = slog.New(slog.DiscardHandler)

// runningPod returns a Pod whose container app runs under an ID.
func runningPod(id string) *corev1.Pod {
	pod := &corev1.Pod{Status: corev1.PodStatus{Phase: corev1.PodRunning}}
	pod.UID = "u1"
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{
		Name:        "app",
		ContainerID: containerIDPrefix + id,
		State:       corev1.ContainerState{Running: &corev1.ContainerStateRunning{}},
	}}
	return pod
}

// start runs a Manager for one Pod until the test ends. It must be called in a synctest bubble.
func start(t *testing.T, dir string, pod *corev1.Pod) *Manager {
	t.Helper()
	engine := runtimetest.NewFake("tools:1")
	network := runtime.Network{PodCIDR: netip.MustParsePrefix("10.0.0.0/24")}
	if err := engine.Configure(t.Context(), network); err != nil {
		t.Fatal(err)
	}
	if _, err := engine.EnsureSandbox(t.Context(), pod); err != nil {
		t.Fatal(err)
	}
	m := New(engine, dir, quiet)
	go func(ctx context.Context) {
		_ = m.Run(ctx, Agent{
			Pod:     func(types.UID) *corev1.Pod { return pod },
			Changed: func(types.UID) {},
			Record:  func(*corev1.Pod, string, string) {},
		})
	}(t.Context())
	synctest.Wait()
	return m
}

func TestAccessRecordsLastAsLongAsContainer(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		m := start(t, dir, runningPod("first"))
		for _, user := range []string{"ada", "bob", "ada"} {
			m.recordAccess(request{pod: runningPod("first"), user: user}, "app", "first", "exec")
			time.Sleep(time.Minute)
		}
	})
	restarted := New(nil, dir, quiet)
	status := runningPod("first").Status
	restarted.AddToStatus("u1", &corev1.PodStatus{}, &status)
	const want = "container app differs from its image: " +
		"exec by ada at 2000-01-01T00:00:00Z, exec by bob at 2000-01-01T00:01:00Z"
	if status.Message != want || len(status.Conditions) != 1 || status.Conditions[0].Message != want {
		t.Errorf("status after the agent's restart = %+v, want %q", status, want)
	}
	previous := status
	status = runningPod("second").Status
	status.Message = want
	restarted.AddToStatus("u1", &previous, &status)
	if status.Message != "" || len(status.Conditions) > 0 {
		t.Errorf("status with a new container = %+v", status)
	}

	const unrelated = "a message from another component"
	status.Message = unrelated
	restarted.AddToStatus("u1", &previous, &status)
	if status.Message != unrelated {
		t.Errorf("message = %q, want %q", status.Message, unrelated)
	}
}

func requestDebug(m *Manager, name, image string) int {
	body := strings.NewReader(`{"container":{"name":"` + name + `","image":"` + image + `"}}`)
	w := httptest.NewRecorder()
	m.ServeHTTP(w, httptest.NewRequest(http.MethodPatch, nodeproto.PathSessions+"u1/debug", body))
	return w.Code
}

// expectDebug checks the state of the Pod's only debug container after some time.
func expectDebug(t *testing.T, m *Manager, after time.Duration, want string) {
	t.Helper()
	time.Sleep(after)
	synctest.Wait()
	var status corev1.PodStatus
	m.AddToStatus("u1", &corev1.PodStatus{}, &status)
	got := "gone"
	for _, s := range status.EphemeralContainerStatuses {
		if got = "running"; s.State.Terminated != nil {
			got = s.State.Terminated.Reason
		}
	}
	if got != want {
		t.Errorf("after %s the debug container is %s, want %s", after, got, want)
	}
}

func TestDebugContainerStopsWithSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := start(t, "", runningPod("first"))
		requestDebug(m, "d", "tools:1")
		expectDebug(t, m, time.Minute, "running")
		if code := requestDebug(m, "d", "tools:1"); code != http.StatusBadRequest {
			t.Errorf("a second container of the same name: %d", code)
		}
		d, _ := m.debuggerOf("u1", "d")
		done := m.useDebugger(d, "attach")
		expectDebug(t, m, time.Hour, "running")
		done()
		expectDebug(t, m, exitGrace, "SessionEnded")
		expectDebug(t, m, exitedRetention, "gone")

		requestDebug(m, "unused", "tools:1")
		expectDebug(t, m, unusedTimeout, "SessionEnded")
		expectDebug(t, m, exitedRetention, "gone")

		requestDebug(m, "misspelled", "tolls:1")
		expectDebug(t, m, 0, "StartError")
	})
}

func TestP14DebugContainerGetsNoBuiltImageOfAnotherNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pod := runningPod("first")
		pod.Namespace = "shop"
		m := start(t, "", pod)
		for namespace, want := range map[string]bool{"shop": false, "bank": true} {
			image := object.BuiltImage(namespace, strings.Repeat("a", object.BuildHashLength))
			code := requestDebug(m, namespace, image)
			if isRefused := code == http.StatusBadRequest; isRefused != want {
				t.Errorf("an image of namespace %s: %d", namespace, code)
			}
		}
	})
}

func TestSessionsPerNodeAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := start(t, "", runningPod("first"))
		for range maxSessions {
			if _, err := m.acquireSession(); err != nil {
				t.Fatal(err)
			}
			defer m.releaseSession()
		}
		if code := requestDebug(m, "d", "tools:1"); code != http.StatusTooManyRequests {
			t.Errorf("one session too many: %d", code)
		}
	})
}

func TestUnknownSessionKindHasTextThatServersMatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := start(t, "", runningPod("first"))
		w := httptest.NewRecorder()
		m.ServeHTTP(w, httptest.NewRequest(http.MethodPost, nodeproto.PathSessions+"u1/future", nil))
		if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), "knows no session of the kind") {
			t.Errorf("response = %d %s", w.Code, w.Body)
		}
	})
}
