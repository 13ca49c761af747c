package testhost

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"
)

const (
	waitTimeout  = 2 * time.Minute       // limits every wait, as a guard against hangs
	pollInterval = 10 * time.Millisecond // no event reports that an engine is ready or a non-child process exited
)

// engine is one Docker Engine. As on a user's server, it has a containerd beside it. Without one of its own, it would
// store its images in that of the machine.
type engine struct {
	bip        string
	dockerd    *daemon // nil while the engine is not running
	containerd *daemon
}

// StartEngine starts the host's Docker Engine with live-restore and waits until it responds. It does nothing if the
// engine is already running. The given dockerd flags override the defaults.
//
// The current engine uses containerd's image store, unless the flags choose a --storage-driver.
func (h *Host) StartEngine(t testing.TB, flags ...string) {
	t.Helper()
	if h.engine.dockerd != nil {
		return
	}
	must(t, setCgroupWeight(h.Name, hostWeight))
	dataRoot := filepath.Join(h.Dir, "data")
	if i := slices.Index(flags, "--data-root"); i >= 0 {
		dataRoot = flags[i+1]
	}
	containerdSocket := h.startContainerd(t, dataRoot)

	config := filepath.Join(h.Dir, "daemon.json") // so that the machine's /etc/docker/daemon.json is ignored
	settings := "{}"
	if UsesCurrentEngine() {
		useStore := !slices.Contains(flags, "--storage-driver")
		settings = fmt.Sprintf(`{"features": {"containerd-snapshotter": %t}}`, useStore)
	}
	must(t, os.WriteFile(config, []byte(settings), 0o644))
	args := []string{
		"--config-file", config,
		"--data-root", dataRoot,
		"--exec-root", filepath.Join(h.Dir, "exec"),
		"--pidfile", filepath.Join(h.Dir, "pid"),
		"-H", h.DockerHost(),
		"--bip", h.engine.bip,
		"--live-restore",
		"--containerd", containerdSocket,
		"--containerd-namespace", h.Name,
		"--containerd-plugins-namespace", h.Name + "-plugins",
		"--exec-opt", "native.cgroupdriver=cgroupfs",
		"--cgroup-parent", "/" + h.Name,
	}
	// Another process may have taken the pid of a killed engine, and the new engine would then refuse to start.
	must(t, os.RemoveAll(filepath.Join(h.Dir, "pid")))
	h.engine.dockerd = h.startDaemon(t, "dockerd", append(args, flags...)...)
	h.engine.dockerd.await(t, func(ctx context.Context) error {
		_, err := h.request(ctx, http.MethodGet, "/_ping", nil)
		return err
	})
}

// containerdConfig leaves out the plugins for Kubernetes, which would create directories and sockets on the machine.
const containerdConfig = `version = 2
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.cri.v1.images", "io.containerd.cri.v1.runtime",
  "io.containerd.nri.v1.nri", "io.containerd.internal.v1.opt"]
`

// startContainerd starts the host's containerd, and returns its socket. Its root is where the engine would put that of
// a containerd that it starts itself, because the agent looks for the images there.
func (h *Host) startContainerd(t testing.TB, dataRoot string) (socket string) {
	t.Helper()
	config := filepath.Join(h.Dir, "containerd.toml")
	must(t, os.WriteFile(config, []byte(containerdConfig), 0o644))
	socket = filepath.Join(h.Dir, "c.sock")
	h.engine.containerd = h.startDaemon(t, "containerd",
		"--config", config,
		"--address", socket,
		"--root", filepath.Join(dataRoot, "containerd", "daemon"),
		"--state", filepath.Join(h.Dir, "exec", "containerd", "daemon"),
	)
	h.engine.containerd.await(t, func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return socket
}

// StopEngine stops the engine and its containerd as a service manager does. Containers keep running.
func (h *Host) StopEngine(t testing.TB) {
	t.Helper()
	h.endEngine(t, syscall.SIGTERM)
}

// KillEngine kills the engine and its containerd, as in a crash. Containers keep running.
func (h *Host) KillEngine(t testing.TB) {
	t.Helper()
	h.endEngine(t, syscall.SIGKILL)
}

func (h *Host) endEngine(t testing.TB, sig syscall.Signal) {
	t.Helper()
	h.dockerd(t).stop(t, sig)
	h.engine.containerd.stop(t, sig)
	h.engine.dockerd, h.engine.containerd = nil, nil
}

// dockerd returns the engine's process, and fails the test if it is not running.
func (h *Host) dockerd(t testing.TB) *daemon {
	t.Helper()
	if h.engine.dockerd == nil {
		t.Fatalf("the Docker Engine of %s is not running", h.Name)
	}
	return h.engine.dockerd
}

// WipeEngine removes everything that a stopped engine stored: images, containers, volumes. After its next start it is
// like the engine of a new machine.
func (h *Host) WipeEngine(t testing.TB) {
	t.Helper()
	if h.engine.dockerd != nil {
		t.Fatalf("the Docker Engine of %s is running: stop it first", h.Name)
	}
	for _, name := range []string{"data", "exec"} {
		dir := filepath.Join(h.Dir, name)
		must(t, unmount(dir))
		must(t, os.RemoveAll(dir))
	}
}

// FreezeEngine suspends the engine's process: it accepts connections but never responds.
func (h *Host) FreezeEngine(t testing.TB) {
	t.Helper()
	h.dockerd(t).signal(t, syscall.SIGSTOP)
	for deadline := time.Now().Add(waitTimeout); time.Now().Before(deadline); time.Sleep(pollInterval) {
		if _, state := parentOf(h.dockerd(t).cmd.Process.Pid); state == "T" {
			return // all threads have stopped
		}
	}
	t.Fatalf("the Docker Engine of %s did not freeze within %s", h.Name, waitTimeout)
}

// ThawEngine resumes a frozen engine.
func (h *Host) ThawEngine(t testing.TB) {
	t.Helper()
	h.dockerd(t).signal(t, syscall.SIGCONT)
}
