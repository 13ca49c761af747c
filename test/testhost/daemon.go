package testhost

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// closedProxy is a port on which nothing listens. Engines use it as the HTTP proxy for every registry except a test's
// own. So pulling an image that the test has not created fails immediately, and no public registry is contacted.
const closedProxy = "http://127.0.0.1:9"

// daemon is a dockerd or containerd of a host.
type daemon struct {
	name    string // such as "dockerd of mst0-1"
	logPath string
	cmd     *exec.Cmd
	exited  chan struct{} // closed once cmd has exited
}

func (h *Host) startDaemon(t testing.TB, program string, args ...string) *daemon {
	t.Helper()
	d := &daemon{
		name:    program + " of " + h.Name,
		logPath: filepath.Join(h.Dir, "engine.log"),
		// Not t.Context(): it is cancelled before the cleanups run, and the cleanups still need the engine.
		cmd:    h.Command(context.Background(), program, args...),
		exited: make(chan struct{}),
	}
	log, err := os.OpenFile(d.logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	must(t, err)
	defer log.Close()
	d.cmd.Stdout, d.cmd.Stderr = log, log
	d.cmd.Env = append(os.Environ(),
		"PATH="+enginePath(),
		"HTTP_PROXY="+closedProxy,
		"HTTPS_PROXY="+closedProxy,
		"NO_PROXY=localhost,127.0.0.0/8,10.0.0.0/8",
	)
	must(t, d.cmd.Start())
	go func() {
		d.cmd.Wait()
		close(d.exited)
	}()
	return d
}

// await waits until ping succeeds.
func (d *daemon) await(t testing.TB, ping func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	for ping(ctx) != nil {
		select {
		case <-time.After(pollInterval):
		case <-d.exited:
			t.Fatalf("%s exited:\n%s", d.name, d.logTail())
		case <-ctx.Done():
			t.Fatalf("%s did not respond within %s:\n%s", d.name, waitTimeout, d.logTail())
		}
	}
}

func (d *daemon) signal(t testing.TB, sig syscall.Signal) {
	t.Helper()
	must(t, d.cmd.Process.Signal(sig)) // nsenter has exec'd the program
}

// stop sends a signal, and waits until the daemon has exited.
func (d *daemon) stop(t testing.TB, sig syscall.Signal) {
	t.Helper()
	d.signal(t, sig)
	select {
	case <-d.exited:
	case <-time.After(waitTimeout):
		t.Fatalf("%s did not exit within %s:\n%s", d.name, waitTimeout, d.logTail())
	}
}

func (d *daemon) logTail() []byte {
	const tailBytes = 4 << 10
	log, _ := os.ReadFile(d.logPath)
	return log[max(0, len(log)-tailBytes):]
}
