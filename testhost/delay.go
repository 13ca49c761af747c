package testhost

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// Delay delays every packet between the host and the others by mean ± jitter, and keeps packets in order. The delay
// lasts until end is called or the test ends.
//
// Few test kernels have netem. So the host's port moves to a bridge of its own, and two programs connect that bridge to
// the switch.
func (h *Host) Delay(t testing.TB, mean, jitter time.Duration) (end func()) {
	t.Helper()
	require(t, map[string]string{"vde_switch": "vde-switch", "wirefilter": "vde-wirefilter"})
	bridge := "d" + h.port
	near := "n" + h.port
	far := "f" + h.port
	h.inSwitch(t, "link add "+bridge+" type bridge\ntuntap add "+near+" mode tap\ntuntap add "+far+" mode tap\n"+
		"link set "+bridge+" up\nlink set "+near+" master "+bridge+" up\nlink set "+far+" master "+switchBridge+" up")
	socket := filepath.Join(h.Dir, "delay")
	hub := h.startWire(t, near, "vde_switch", "--hub", "--tap", near, "--sock", socket)
	delay := fmt.Sprintf("%d+%d", mean.Milliseconds(), jitter.Milliseconds())
	filter := h.startWire(t, far, "wirefilter", "-v", socket+":tap://"+far, "-d", delay)
	h.inSwitch(t, "link set "+h.port+" master "+bridge)
	end = sync.OnceFunc(func() {
		filter.tell(t, "delay 0")
		time.Sleep(mean + jitter) // let delayed packets arrive
		h.inSwitch(t, "link set "+far+" nomaster\nlink set "+h.port+" master "+switchBridge)
		filter.end(t)
		hub.end(t)
		h.inSwitch(t, "link del "+bridge+"\nlink del "+near+"\nlink del "+far)
		must(t, os.RemoveAll(socket))
	})
	t.Cleanup(end)
	return end
}

// inSwitch runs ip commands, one a line, in the network namespace of the host's switch.
func (h *Host) inSwitch(t testing.TB, lines string) {
	t.Helper()
	cmd := exec.Command("ip", "-n", h.switchNS, "-batch", "-")
	cmd.Stdin = strings.NewReader(lines + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", lines, err, out)
	}
}

// wire is a program that forwards packets. It ends when its input closes, and so with the test process.
type wire struct {
	cmd   *exec.Cmd
	input io.WriteCloser
}

// startWire starts a program in the switch's namespace and waits until the bridge forwards packets from the tap device.
// The kernel takes up to a second for that after the program has started.
func (h *Host) startWire(t testing.TB, tap string, program ...string) *wire {
	t.Helper()
	args := append([]string{"--net=" + filepath.Join("/run/netns", h.switchNS)}, program...)
	w := &wire{cmd: exec.Command("nsenter", args...)}
	var err error
	w.input, err = w.cmd.StdinPipe()
	must(t, err)
	must(t, w.cmd.Start())
	for deadline := time.Now().Add(engineStart); time.Now().Before(deadline); time.Sleep(pollEvery) {
		link, err := exec.Command("ip", "-n", h.switchNS, "-d", "link", "show", tap).Output()
		if err == nil && strings.Contains(string(link), "state forwarding") {
			return w
		}
	}
	w.end(t)
	t.Fatalf("%s does not forward from %s after %s", program[0], tap, engineStart)
	return nil
}

func (w *wire) tell(t testing.TB, command string) {
	t.Helper()
	_, err := io.WriteString(w.input, command+"\n")
	must(t, err)
}

func (w *wire) end(t testing.TB) {
	t.Helper()
	must(t, w.input.Close())
	if err := w.cmd.Wait(); err != nil {
		t.Errorf("%s: %v", w.cmd, err)
	}
}
