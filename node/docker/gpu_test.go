package docker

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/image"
	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// These tests use a stand-in for the engine and for the driver's files. They show what the engine is asked to do.

// fileTree returns a directory with the given files.
func fileTree(t *testing.T, files map[string]string) string {
	t.Helper()
	root := t.TempDir()
	for name, content := range files {
		check(t, os.MkdirAll(filepath.Dir(filepath.Join(root, name)), dirMode))
		check(t, os.WriteFile(filepath.Join(root, name), []byte(content), fileMode))
	}
	return root
}

// hostWithGPUs returns a root with the usable GPUs GPU-0 to GPU-3, and two that cannot be used.
func hostWithGPUs(t *testing.T) string {
	files := map[string]string{}
	for i, uuid := range []string{"GPU-0", "GPU-1", "GPU-????????", "GPU-2", "GPU-excluded", "GPU-3"} {
		excluded := "No"
		if uuid == "GPU-excluded" {
			excluded = "Yes"
		}
		const format = "Model: \t\t NVIDIA L4\nGPU UUID: \t %s\nBus Location: \t 0000:0%d:00.0\nGPU Excluded:\t %s\n"
		name := fmt.Sprintf("proc/driver/nvidia/gpus/0000:0%d:00.0/information", i)
		files[name] = fmt.Sprintf(format, uuid, i, excluded)
	}
	return fileTree(t, files)
}

// createRequest is a request to create a container, and that container's state.
type createRequest struct {
	container.Config
	HostConfig container.HostConfig
	state      container.ContainerState
}

// recordingEngine keeps the containers that it is asked to create. Their IDs are their names.
type recordingEngine struct {
	mu      sync.Mutex
	created map[string]*createRequest
}

// connect returns a new Runtime for the engine, as after a restart of the agent.
func (e *recordingEngine) connect(t *testing.T, root string) *Runtime {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /images/", func(w http.ResponseWriter, _ *http.Request) {
		respondJSON(w, image.InspectResponse{ID: "sha256:11"})
	})
	mux.HandleFunc("POST /containers/create", func(w http.ResponseWriter, r *http.Request) {
		c := &createRequest{state: container.StateCreated}
		check(t, json.NewDecoder(r.Body).Decode(c))
		e.created[r.FormValue("name")] = c
		respondJSON(w, container.CreateResponse{ID: r.FormValue("name")})
	})
	mux.HandleFunc("POST /containers/{id}/start", func(_ http.ResponseWriter, r *http.Request) {
		e.created[r.PathValue("id")].state = container.StateRunning
	})
	mux.HandleFunc("GET /containers/{id}/json", func(w http.ResponseWriter, r *http.Request) {
		c, ok := e.created[r.PathValue("id")]
		if !ok {
			http.NotFound(w, r)
			return
		}
		respondJSON(w, container.InspectResponse{Config: &c.Config})
	})
	mux.HandleFunc("GET /containers/json", func(w http.ResponseWriter, r *http.Request) {
		filter, err := filters.FromJSON(r.FormValue("filters"))
		check(t, err)
		list := []container.Summary{}
		for id, c := range e.created {
			if filter.MatchKVList("label", c.Labels) {
				list = append(list, container.Summary{ID: id, Labels: c.Labels, State: c.state})
			}
		}
		respondJSON(w, list)
	})
	r := stubEngine(t, newestAPI, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		e.mu.Lock()
		defer e.mu.Unlock()
		mux.ServeHTTP(w, r)
	}))
	r.containerManager.root, r.podLister.root, r.sandboxManager.gpus.root = root, root, root
	markConfigured(r)
	return r
}

// start starts an instance of one of the Pod's containers, and returns what the engine was asked for.
func (e *recordingEngine) start(t *testing.T, r *Runtime, p *corev1.Pod, name string, attempt int) createRequest {
	t.Helper()
	s := runtime.Sandbox{ID: engine.ContainerName(p, engine.SandboxName, 0), IP: netip.MustParseAddr("10.244.3.7")}
	env := []string{visibleDevices + "=all"}
	if name == "none" {
		env = nil
	}
	check(t, r.StartContainer(t.Context(), s, runtime.ContainerConfig{
		Pod:       p,
		Container: engine.ContainerOf(p, name),
		Attempt:   attempt,
		Env:       env,
	}))
	e.mu.Lock()
	defer e.mu.Unlock()
	return *e.created[engine.ContainerName(p, name, attempt)]
}

func (e *recordingEngine) exit(id string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.created[id].state = container.StateExited
}

func withGPUs(name string, n int64) corev1.Container {
	limits := corev1.ResourceList{podspec.GPU: *resource.NewQuantity(n, resource.DecimalSI)}
	return corev1.Container{Name: name, Image: busybox, Resources: corev1.ResourceRequirements{Limits: limits}}
}

func gpuPod(name string, n int64) *corev1.Pod {
	p := pod(name)
	p.Spec.Containers[0] = withGPUs("main", n)
	return p
}

func TestGPUsAreSharedOnlySequentially(t *testing.T) {
	p := pod("train")
	p.Spec.InitContainers = []corev1.Container{withGPUs("first", 2), withGPUs("sidecar", 1), withGPUs("second", 3)}
	p.Spec.InitContainers[1].RestartPolicy = ptr.To(corev1.ContainerRestartPolicyAlways)
	p.Spec.Containers = []corev1.Container{withGPUs("a", 1), {Name: "none"}, {Name: "manual"}, withGPUs("b", 1)}
	engine := &recordingEngine{created: map[string]*createRequest{}}
	r := engine.connect(t, hostWithGPUs(t))
	_, err := r.createSandbox(t.Context(), p)
	check(t, err)
	for name, want := range map[string]string{
		"first":   "GPU-0,GPU-1",
		"sidecar": "GPU-0",
		"second":  "GPU-1,GPU-2,GPU-3",
		"a":       "GPU-1",
		"b":       "GPU-2",
		"none":    "void",
		"manual":  "all", // its manifest says so
	} {
		got := engine.start(t, r, p, name, 0)
		if !slices.Equal(got.Env, []string{visibleDevices + "=" + want}) {
			t.Errorf("%s: env = %v, want only %s", name, got.Env, want)
		}
		var requests []container.DeviceRequest
		if strings.HasPrefix(want, "GPU") {
			ids := strings.Split(want, ",")
			requests = []container.DeviceRequest{{Driver: "nvidia", DeviceIDs: ids, Capabilities: [][]string{{"gpu"}}}}
		}
		if diff := cmp.Diff(requests, got.HostConfig.DeviceRequests); diff != "" {
			t.Errorf("%s: device requests (-want +got):\n%s", name, diff)
		}
	}
}

func TestGPUIsReservedUntilPodStops(t *testing.T) {
	stub, root := &recordingEngine{created: map[string]*createRequest{}}, hostWithGPUs(t)
	first, second := gpuPod("first", 3), gpuPod("second", 2)
	reserve := func(p *corev1.Pod) error {
		_, err := stub.connect(t, root).createSandbox(t.Context(), p)
		return err
	}
	refused := func(when string) {
		t.Helper()
		if err := reserve(second); err == nil || !strings.Contains(err.Error(), "needs 2, and 1 of the node's 4") {
			t.Fatalf("%s: error = %v, want a lack of GPUs", when, err)
		}
	}
	check(t, reserve(first))
	before := stub.start(t, stub.connect(t, root), first, "main", 0)
	stub.exit(engine.ContainerName(first, "main", 0))
	refused("between two instances")
	after := stub.start(t, stub.connect(t, root), first, "main", 1)
	if diff := cmp.Diff(before.HostConfig.DeviceRequests, after.HostConfig.DeviceRequests); diff != "" {
		t.Errorf("GPUs of the next instance (-before +after):\n%s", diff)
	}
	stub.exit(engine.ContainerName(first, engine.SandboxName, 0))
	refused("while a container outlives its sandbox")
	stub.exit(engine.ContainerName(first, "main", 1))
	check(t, reserve(second))
}

func TestGPUsDifferForConcurrentPods(t *testing.T) {
	stub := &recordingEngine{created: map[string]*createRequest{}}
	r := stub.connect(t, hostWithGPUs(t))
	var starting sync.WaitGroup
	for i := range 8 {
		starting.Go(func() { _, _ = r.createSandbox(t.Context(), gpuPod(fmt.Sprint("p", i), 1)) }) // half must fail
	}
	starting.Wait()
	stub.mu.Lock()
	defer stub.mu.Unlock()
	var given []string
	for _, c := range stub.created {
		given = append(given, c.Labels[engine.LabelGPUs])
	}
	slices.Sort(given)
	if want := []string{"GPU-0", "GPU-1", "GPU-2", "GPU-3"}; !slices.Equal(given, want) {
		t.Errorf("GPUs of the sandboxes = %v, want %v", given, want)
	}
}

func TestGPUVariableIsUntouchedWithoutGPUs(t *testing.T) {
	engine := &recordingEngine{created: map[string]*createRequest{}}
	got := engine.start(t, engine.connect(t, t.TempDir()), pod("web"), "main", 0)
	if !slices.Equal(got.Env, []string{visibleDevices + "=all"}) {
		t.Errorf("env = %v", got.Env)
	}
}
