package testhost

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"
)

const (
	waitTimeout  = 2 * time.Minute       // limits every wait, as a guard against hangs
	pollInterval = 10 * time.Millisecond // no event reports that an engine is ready or a non-child process exited
)

// closedProxy is a port on which nothing listens. Engines use it as the HTTP proxy for every registry except a test's
// own. So pulling an image that the test has not created fails immediately, and no public registry is contacted.
const closedProxy = "http://127.0.0.1:9"

// engine is one Docker Engine; cmd is nil while it is not running.
type engine struct {
	bip    string
	cmd    *exec.Cmd
	exited chan struct{} // closed once cmd has exited
}

// StartEngine starts the host's Docker Engine with live-restore and waits until it responds. It does nothing if the
// engine is already running. The given dockerd flags override the defaults.
func (h *Host) StartEngine(t testing.TB, flags ...string) {
	t.Helper()
	e := h.engine
	if e.cmd != nil {
		return
	}
	config := filepath.Join(h.Dir, "daemon.json") // so that the machine's /etc/docker/daemon.json is ignored
	must(t, os.WriteFile(config, []byte("{}"), 0o644))
	must(t, createCgroup(h.Name))
	log, err := os.OpenFile(filepath.Join(h.Dir, "engine.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	must(t, err)
	defer log.Close()
	// Not t.Context(): it is cancelled before the cleanups run, and the cleanups still need the engine.
	args := []string{
		"--config-file", config,
		"--data-root", filepath.Join(h.Dir, "data"),
		"--exec-root", filepath.Join(h.Dir, "exec"),
		"--pidfile", filepath.Join(h.Dir, "pid"),
		"-H", h.DockerHost(),
		"--bip", e.bip,
		"--live-restore",
		"--containerd-namespace", h.Name,
		"--containerd-plugins-namespace", h.Name + "-plugins",
		"--exec-opt", "native.cgroupdriver=cgroupfs",
		"--cgroup-parent", "/" + h.Name,
	}
	cmd := h.Command(context.Background(), "dockerd", append(args, flags...)...)
	cmd.Env = append(os.Environ(),
		"HTTP_PROXY="+closedProxy,
		"HTTPS_PROXY="+closedProxy,
		"NO_PROXY=localhost,127.0.0.0/8,10.0.0.0/8",
	)
	cmd.Stdout, cmd.Stderr = log, log
	h.removePidFiles(t)
	must(t, cmd.Start())
	e.cmd, e.exited = cmd, make(chan struct{})
	go func() {
		cmd.Wait()
		close(e.exited)
	}()
	h.awaitEngine(t)
}

// removePidFiles removes the pid files of a killed engine. If another process, or a remnant of the old one, uses such a
// pid, the new engine would wait for a containerd that never responds.
func (h *Host) removePidFiles(t testing.TB) {
	t.Helper()
	for _, name := range []string{"pid", "exec/containerd/containerd.pid"} {
		if err := os.Remove(filepath.Join(h.Dir, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatal(err)
		}
	}
}

func (h *Host) awaitEngine(t testing.TB) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	for {
		if _, err := h.request(ctx, http.MethodGet, "/_ping", nil); err == nil {
			return
		}
		select {
		case <-time.After(pollInterval):
		case <-h.engine.exited:
			t.Fatalf("the Docker Engine of %s exited:\n%s", h.Name, h.engineLog())
		case <-ctx.Done():
			t.Fatalf("the Docker Engine of %s did not respond within %s:\n%s", h.Name, waitTimeout, h.engineLog())
		}
	}
}

func (h *Host) engineLog() []byte {
	const tailBytes = 4 << 10
	log, _ := os.ReadFile(filepath.Join(h.Dir, "engine.log"))
	return log[max(0, len(log)-tailBytes):]
}

// StopEngine stops the engine as a service manager does. Containers keep running.
func (h *Host) StopEngine(t testing.TB) {
	t.Helper()
	h.signal(t, syscall.SIGTERM)
	h.awaitExit(t)
}

// KillEngine kills the engine and its containerd, as in a crash. Containers keep running.
func (h *Host) KillEngine(t testing.TB) {
	t.Helper()
	h.signal(t, syscall.SIGKILL)
	h.awaitExit(t)
	pidText, _ := os.ReadFile(filepath.Join(h.Dir, "exec/containerd/containerd.pid"))
	pid, _ := strconv.Atoi(string(pidText))
	cmdline, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if bytes.Contains(cmdline, []byte(h.Dir+"/")) {
		must(t, syscall.Kill(pid, syscall.SIGKILL))
	}
}

// WipeEngine removes everything that a stopped engine stored: images, containers, volumes. After its next start it is
// like the engine of a new machine.
func (h *Host) WipeEngine(t testing.TB) {
	t.Helper()
	if h.engine.cmd != nil {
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
	h.signal(t, syscall.SIGSTOP)
	for deadline := time.Now().Add(waitTimeout); time.Now().Before(deadline); time.Sleep(pollInterval) {
		if _, state := parentOf(h.engine.cmd.Process.Pid); state == "T" {
			return // all threads have stopped
		}
	}
	t.Fatalf("the Docker Engine of %s did not freeze within %s", h.Name, waitTimeout)
}

// ThawEngine resumes a frozen engine.
func (h *Host) ThawEngine(t testing.TB) {
	t.Helper()
	h.signal(t, syscall.SIGCONT)
}

func (h *Host) signal(t testing.TB, sig syscall.Signal) {
	t.Helper()
	if h.engine.cmd == nil {
		t.Fatalf("the Docker Engine of %s is not running", h.Name)
	}
	must(t, h.engine.cmd.Process.Signal(sig)) // nsenter has exec'd dockerd
}

func (h *Host) awaitExit(t testing.TB) {
	t.Helper()
	select {
	case <-h.engine.exited:
		h.engine.cmd = nil
	case <-time.After(waitTimeout):
		t.Fatalf("the Docker Engine of %s did not exit within %s:\n%s", h.Name, waitTimeout, h.engineLog())
	}
}

// API calls the engine directly, bypassing the code under test. If body is not nil, it is sent as JSON. If out is not
// nil, the response is decoded into it. An error fails the test.
func (h *Host) API(t testing.TB, method, path string, body, out any) {
	t.Helper()
	var payload io.Reader
	if body != nil {
		encoded, err := json.Marshal(body)
		must(t, err)
		payload = bytes.NewReader(encoded)
	}
	response, err := h.request(context.WithoutCancel(t.Context()), method, path, payload)
	must(t, err)
	if out != nil {
		must(t, json.Unmarshal(response, out))
	}
}

// GetIfExists decodes the engine's response to a GET into out. It returns false if the status is 404.
func (h *Host) GetIfExists(t testing.TB, path string, out any) bool {
	t.Helper()
	response, err := h.request(context.WithoutCancel(t.Context()), http.MethodGet, path, nil)
	if errors.Is(err, errNotFound) {
		return false
	}
	must(t, err)
	must(t, json.Unmarshal(response, out))
	return true
}

// errNotFound is the engine's 404.
var errNotFound = errors.New("not found")

// request returns the response's body. Any status of 400 or above is an error; a 404 wraps errNotFound.
func (h *Host) request(ctx context.Context, method, path string, body io.Reader) ([]byte, error) {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", h.Socket())
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	req, err := http.NewRequestWithContext(ctx, method, "http://engine"+path, body)
	if err != nil {
		return nil, err
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	content, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode == http.StatusNotFound {
		return content, fmt.Errorf("%s %s: %w: %s", method, path, errNotFound, bytes.TrimSpace(content))
	}
	if err == nil && resp.StatusCode >= http.StatusBadRequest {
		err = fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, bytes.TrimSpace(content))
	}
	return content, err
}
