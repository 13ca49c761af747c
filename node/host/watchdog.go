package host

import (
	"cmp"
	"io"
	"os"
	"os/exec"
	"syscall"
)

// leaveUnit takes a shell out of the agent's cgroup, since systemd kills all processes of a unit together.
const leaveUnit = `for dir in /sys/fs/cgroup /sys/fs/cgroup/unified /sys/fs/cgroup/systemd; do
	[ -w "$dir/cgroup.procs" ] && echo $$ >"$dir/cgroup.procs"
done
`

// Watchdog is a shell that outlives this process. The kernel ends its input if this process dies.
type Watchdog struct {
	cmd    *exec.Cmd
	input  io.WriteCloser
	output io.ReadCloser
}

// StartWatchdog runs a script, and returns when that has printed a line. args begin with $0, and files with the
// descriptor 3. The script inherits no credentials, and keeps no directory busy.
func StartWatchdog(script string, args []string, files []*os.File) (*Watchdog, error) {
	cmd := exec.Command("/bin/sh", append([]string{"-c", leaveUnit + script}, args...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	cmd.Dir = "/"
	cmd.ExtraFiles = files
	input, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	if _, err := output.Read(make([]byte, 1)); err != nil {
		return nil, cmp.Or(cmd.Wait(), err)
	}
	return &Watchdog{cmd: cmd, input: input, output: output}, nil
}

// Trigger sends the script some text, and ends its input.
func (w *Watchdog) Trigger(text string) {
	_, _ = io.WriteString(w.input, text) // it may have been killed
	_ = w.input.Close()
}

// Wait waits until the script has exited.
func (w *Watchdog) Wait() error { return w.cmd.Wait() }

// AwaitOutputEnd waits until the script has exited or closed its output. It may run concurrently with Trigger.
func (w *Watchdog) AwaitOutputEnd() {
	_, _ = io.Copy(io.Discard, w.output) // an error ends the output, too
	_ = w.output.Close()
}
