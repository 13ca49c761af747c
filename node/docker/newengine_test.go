package docker

import (
	"context"
	"encoding/json"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/system"
	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// newest is the API version of the newest known engines.
const newest = "1.57"

// Since 25.0, engines make mounts inside a read-only volume read-only, too. Kubernetes does not.
func TestMountsInsideAReadOnlyVolumeStayWritable(t *testing.T) {
	var asked struct{ HostConfig container.HostConfig }
	engine := http.NewServeMux()
	engine.HandleFunc("POST /containers/create", func(w http.ResponseWriter, r *http.Request) {
		check(t, json.NewDecoder(r.Body).Decode(&asked))
		w.WriteHeader(http.StatusCreated)
		answer(w, container.CreateResponse{ID: "c"})
	})
	engine.HandleFunc("POST /containers/c/start", func(http.ResponseWriter, *http.Request) {})
	r := standIn(t, newest, engine)
	configured(r)
	p := pod("ro")
	dir := corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: t.TempDir()}}
	p.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: dir}}
	p.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{
		{Name: "v", MountPath: "/ro", ReadOnly: true}, {Name: "v", MountPath: "/rw"},
	}
	sandbox := runtime.Sandbox{ID: "s", IP: netip.MustParseAddr("10.244.3.7")}
	check(t, r.StartContainer(t.Context(), sandbox, runtime.ContainerConfig{Pod: p, Container: &p.Spec.Containers[0]}))
	for _, m := range asked.HostConfig.Mounts[:2] {
		readOnly := m.Target == "/ro"
		if m.ReadOnly != readOnly || m.BindOptions.ReadOnlyNonRecursive != readOnly {
			t.Errorf("%s: %+v, %+v", m.Target, m, m.BindOptions)
		}
	}
}

// engineWithImageStore returns the answer to /info of an engine that runs its own containerd and keeps images there, on
// a small disk.
func engineWithImageStore(t *testing.T) system.Info {
	t.Helper()
	root := t.TempDir()
	images := filepath.Join(root, "containerd", "daemon", snapshotter+".overlayfs")
	check(t, os.MkdirAll(images, dirMode))
	check(t, syscall.Mount("tmpfs", images, "tmpfs", 0, "size=1m"))
	t.Cleanup(func() { _ = syscall.Unmount(images, syscall.MNT_DETACH) })
	check(t, os.WriteFile(filepath.Join(images, "layer"), make([]byte, 900<<10), fileMode))
	return system.Info{
		ServerVersion: "29.0.0",
		Architecture:  "x86_64",
		NCPU:          2,
		MemTotal:      4 << 30,
		DockerRootDir: root,
		Driver:        "overlayfs",
		DriverStatus:  [][2]string{{"driver-type", snapshotter}},
		Containerd:    &system.ContainerdInfo{Address: "/var/run/docker/containerd/containerd.sock"},
	}
}

func TestTheDiskWithImagesIsWatched(t *testing.T) {
	answered := engineWithImageStore(t)
	engine := http.NewServeMux()
	engine.HandleFunc("GET /info", func(w http.ResponseWriter, _ *http.Request) { answer(w, answered) })
	info, err := standIn(t, newest, engine).Info(t.Context())
	check(t, err)
	if disk := info.Room.ImageFS.Space; disk.All != 1<<20 || disk.Free > 200<<10 {
		t.Errorf("room on disk: %+v, want that of the disk with images", disk)
	}
	if size := info.Capacity.StorageEphemeral().Value(); size != 1<<20 {
		t.Errorf("containers can write %d bytes, want the size of the disk with images", size)
	}
}

func TestImageStoreIsFound(t *testing.T) {
	dir := t.TempDir()
	host := containerd{
		socket: "/run/containerd/containerd.sock",
		config: filepath.Join(dir, "config.toml"),
		root:   filepath.Join(dir, "usual"),
	}
	moved := "version = 2\nroot = '" + dir + "/moved' # new disk\n[grpc]\nroot = 'no'\n"
	const engines = "/var/run/docker/containerd/containerd.sock"
	const plugin = snapshotter + ".overlayfs"
	for _, root := range []string{"usual", "moved", "engine/containerd/daemon"} {
		check(t, os.MkdirAll(filepath.Join(dir, root, plugin), dirMode))
	}
	for name, tc := range map[string]struct{ driver, socket, config, want string }{
		"the engine's own store":  {driver: "Backing Filesystem"},
		"the host's containerd":   {driver: "driver-type", socket: host.socket, want: "usual"},
		"one that was moved":      {driver: "driver-type", socket: host.socket, config: moved, want: "moved"},
		"the engine's containerd": {driver: "driver-type", socket: engines, want: "engine/containerd/daemon"},
		"an unknown containerd":   {driver: "driver-type", want: "usual"},
	} {
		check(t, os.WriteFile(host.config, []byte(tc.config), fileMode))
		engine := &system.Info{
			DockerRootDir: filepath.Join(dir, "engine"),
			Driver:        "overlayfs",
			DriverStatus:  [][2]string{{tc.driver, snapshotter}},
		}
		if tc.socket != "" {
			engine.Containerd = &system.ContainerdInfo{Address: tc.socket}
		}
		want := ""
		if tc.want != "" {
			want = filepath.Join(dir, tc.want, plugin)
		}
		if got := imageStore(engine, host); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}

// Some engines take seconds to list their images. The list has its own call, and events tell when it has changed.
func TestImagesOfANewEngine(t *testing.T) {
	engine := http.NewServeMux()
	engine.HandleFunc("GET /images/json", func(w http.ResponseWriter, _ *http.Request) {
		answer(w, []image.Summary{
			{RepoTags: []string{"web:1"}, RepoDigests: []string{"web@sha256:11"}, Size: 7},
			{RepoTags: []string{pauseRepository + ":0123"}, RepoDigests: []string{pauseRepository + "@sha256:22"}},
			{RepoTags: []string{}, RepoDigests: []string{}, Size: 9}, // its name was given to another image
		})
	})
	engine.HandleFunc("GET /events", func(w http.ResponseWriter, r *http.Request) {
		filter, err := filters.FromJSON(r.URL.Query().Get("filters"))
		check(t, err)
		died := func(id, of string) events.Message {
			labels := map[string]string{labelUID: "u", labelCluster: of}
			return events.Message{
				Type:   events.ContainerEventType,
				Action: events.ActionDie,
				Actor:  events.Actor{ID: id, Attributes: labels},
			}
		}
		pulled := events.Message{
			Type:   events.ImageEventType,
			Action: events.ActionPull,
			Actor:  events.Actor{ID: "web:1"},
		}
		for _, m := range []events.Message{died("theirs", "other"), pulled, died("ours", cluster)} {
			asked := filter.ExactMatch("type", string(m.Type)) && filter.ExactMatch("event", string(m.Action))
			if asked && filter.MatchKVList("label", m.Actor.Attributes) {
				answer(w, m)
			}
		}
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	})
	r := standIn(t, newest, engine)
	images, err := r.Images(t.Context())
	check(t, err)
	known := []corev1.ContainerImage{{Names: []string{"web@sha256:11", "web:1"}, SizeBytes: 7}}
	if diff := cmp.Diff(known, images); diff != "" {
		t.Errorf("images (-want +got):\n%s", diff)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // in case an event is missing
	defer cancel()
	want := []runtime.Event{{}, {Images: true}, {UID: "u", Ended: "ours"}}
	var got []runtime.Event
	for e, err := range r.Events(ctx) {
		check(t, err)
		if got = append(got, e); len(got) == len(want) {
			break
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("events (-want +got):\n%s", diff)
	}
}

// An engine may be upgraded or downgraded while the agent runs.
func TestAnotherVersionOfTheEngineIsNoticed(t *testing.T) {
	var upgraded atomic.Bool
	engine := http.NewServeMux()
	engine.HandleFunc("GET /images/json", func(w http.ResponseWriter, _ *http.Request) { answer(w, []image.Summary{}) })
	engine.HandleFunc("GET /events", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) })
	r := standInOf(t, func() (string, string) {
		if upgraded.Load() {
			return "1.44", newest
		}
		return "1.24", "1.41"
	}, engine)
	for _, upgrade := range []bool{false, true, false} {
		upgraded.Store(upgrade)
		for range r.Events(t.Context()) { // the agent follows events again after each restart of the engine
			break
		}
		if _, err := r.Images(t.Context()); err != nil {
			t.Errorf("upgraded: %v: %v", upgrade, err)
		}
	}
}

func TestSandboxesNameTheirImageByItsID(t *testing.T) {
	var asked container.Config
	engine := http.NewServeMux()
	engine.HandleFunc("GET /images/", func(w http.ResponseWriter, _ *http.Request) {
		answer(w, image.InspectResponse{ID: "sha256:11"})
	})
	engine.HandleFunc("POST /containers/create", func(w http.ResponseWriter, r *http.Request) {
		check(t, json.NewDecoder(r.Body).Decode(&asked))
		w.WriteHeader(http.StatusCreated)
		answer(w, container.CreateResponse{ID: "c"})
	})
	id, err := standIn(t, newest, engine).createSandbox(t.Context(), pod("web"))
	if err != nil || id != "c" || asked.Image != "sha256:11" {
		t.Errorf("container %q (%v) of image %q, want it by its id", id, err, asked.Image)
	}
}
