package host

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// daemonStartTimeout is ample for a program to start on a busy host.
const daemonStartTimeout = time.Minute

// StartDaemon starts a program that outlives this process and its systemd unit. It returns when the program has called
// DaemonReady or has exited. Whatever the program has printed by then is the error.
func StartDaemon(ctx context.Context, program string, args ...string) error {
	const script = "{\n" + leaveUnit + "} 2>/dev/null\n" + `"$0" "$@" &`
	cmd := exec.CommandContext(ctx, "/bin/sh", append([]string{"-c", script, program}, args...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	cmd.Dir = "/"
	cmd.WaitDelay = daemonStartTimeout
	output, err := cmd.CombinedOutput()
	if err == nil && len(output) > 0 {
		return errors.New(strings.TrimSpace(string(output)))
	}
	return err
}

// DaemonReady lets StartDaemon return, in the parent of this process. Later output is discarded.
func DaemonReady() error {
	null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer null.Close()
	return errors.Join(unix.Dup3(int(null.Fd()), unix.Stdout, 0), unix.Dup3(int(null.Fd()), unix.Stderr, 0))
}

// CopyProgram copies a program. The copy appears only when it is complete.
func CopyProgram(to, from string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	part, err := os.CreateTemp(filepath.Dir(to), "part-")
	if err != nil {
		return err
	}
	_, err = io.Copy(part, source)
	err = errors.Join(err, part.Chmod(0o555), part.Sync(), part.Close())
	if err == nil {
		err = os.Rename(part.Name(), to)
	}
	if err != nil {
		return errors.Join(err, os.Remove(part.Name()))
	}
	return nil
}
