//go:build integration

package docker

import (
	"context"
	"net/netip"
	"path/filepath"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

func TestMain(m *testing.M) { testhost.Main(m) }

// fixture is a Runtime with a real engine.
type fixture struct {
	*Runtime
	host    *testhost.Host
	claims  map[string]corev1.PersistentVolume // volumes that containers are started with
	started *sync.Map                          // the uids of the Pods to remove from a shared engine; nil for any other
}

// newFixture starts an engine for one test, which may stop it or change its network. Others use sharedFixture.
func newFixture(t testing.TB) *fixture {
	t.Helper()
	f := &fixture{host: testhost.Local(t)}
	f.host.BusyboxImage(t, busybox)
	f.Runtime = f.reopen(t)
	_, err := f.Info(t.Context()) // as the agent does before it starts anything
	check(t, err)
	check(t, f.Configure(t.Context(), runtime.Network{PodCIDR: netip.MustParsePrefix("10.244.3.0/24")}))
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), hangGuard)
		defer cancel()
		if err := f.Cleanup(ctx); err != nil {
			t.Errorf("cleanup: %v", err)
		}
	})
	return f
}

// reopen returns another Runtime for the same engine, with an empty cache.
func (f *fixture) reopen(t testing.TB) *Runtime {
	t.Helper()
	return open(t, f.host.DockerHost(), filepath.Join(f.host.Dir, "mainstay"))
}

func TestRuntimeConformance(t *testing.T) {
	f := newFixture(t)
	runtimetest.Run(t, runtimetest.Subject{
		Runtime:      f.Runtime,
		Image:        busybox,
		Timeout:      hangGuard,
		PodCIDR:      netip.MustParsePrefix("10.244.3.0/24"),
		Reopen:       func() runtime.Engine { return f.reopen(t) },
		Kill:         func(id string) { f.host.API(t, "POST", "/containers/"+id+"/kill", nil, nil) },
		Pause:        func(id string) { f.host.API(t, "POST", "/containers/"+id+"/pause", nil, nil) },
		ChangeLimits: func(id string) { f.update(t, id, map[string]any{"PidsLimit": 100}) },
		Remove:       func(id string) { f.host.API(t, "DELETE", "/containers/"+id+"?force=1", nil, nil) },
		KillSandbox:  func(id string) { f.host.API(t, "POST", "/containers/"+id+"/kill", nil, nil) },
	})
}

// run starts the Pod's first container and returns it as Pods lists it.
func (f *fixture) run(t testing.TB, p *corev1.Pod) runtime.Container {
	t.Helper()
	check(t, f.start(t, p, 0))
	return f.container(t, p)
}

func (f *fixture) start(t testing.TB, p *corev1.Pod, attempt int) error {
	t.Helper()
	if f.started != nil {
		f.started.Store(p.UID, true)
	}
	s, err := f.EnsureSandbox(t.Context(), p)
	check(t, err)
	c := &p.Spec.Containers[0]
	id, err := f.EnsureImage(t.Context(), c.Image, corev1.PullIfNotPresent, nil)
	check(t, err)
	return f.StartContainer(t.Context(), s, runtime.ContainerConfig{
		Pod:       p,
		Container: c,
		Attempt:   attempt,
		ImageID:   id,
		Command:   c.Command,
		Args:      c.Args,
		Env:       []string{"NAME=value"},
		Volumes:   f.claims,
	})
}

func (f *fixture) container(t testing.TB, p *corev1.Pod) runtime.Container {
	t.Helper()
	found := f.listedPod(t, f.Runtime, p)
	if len(found.Containers) == 0 {
		t.Fatalf("pod %s has no containers", p.Name)
	}
	return found.Containers[len(found.Containers)-1]
}

func (f *fixture) listedPod(t testing.TB, r *Runtime, p *corev1.Pod) runtime.Pod {
	t.Helper()
	pods, err := r.Pods(t.Context())
	check(t, err)
	for _, found := range pods {
		if found.Pod.UID == p.UID {
			return found
		}
	}
	return runtime.Pod{}
}
