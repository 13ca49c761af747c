package host

import (
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"
)

func TestProcessHasExitedBeforeItsParentCollectsIt(t *testing.T) {
	if HasExited(os.Getpid()) {
		t.Error("this process has exited")
	}
	child := exec.Command("true")
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	if err := unix.Waitid(unix.P_PID, child.Process.Pid, &unix.Siginfo{}, unix.WEXITED|unix.WNOWAIT, nil); err != nil {
		t.Fatal(err)
	}
	if !HasExited(child.Process.Pid) {
		t.Error("a zombie has not exited")
	}
	if err := child.Wait(); err != nil || !HasExited(child.Process.Pid) {
		t.Errorf("a process that is gone has not exited: %v", err)
	}
}
