//go:build integration

package host

import (
	"cmp"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// newBusyCgroup returns a new cgroup with a process.
func newBusyCgroup(t *testing.T) (dir string) {
	parent := cgroupRoot
	if _, err := os.Stat(cgroupRoot + "/freezer"); err == nil {
		parent += "/freezer"
	}
	dir, err := os.MkdirTemp(parent, "mainstay-test-")
	sleeper := exec.Command("sleep", "600")
	if err := cmp.Or(err, sleeper.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		f := cgroupAt(dir).freezerFiles()
		_ = writeExisting(f.control, f.thaw)
		_ = sleeper.Process.Kill()
		_ = sleeper.Wait()
		_ = os.Remove(dir)
	})
	if err := writeExisting(filepath.Join(dir, cgroupProcs), strconv.Itoa(sleeper.Process.Pid)); err != nil {
		t.Fatal(err)
	}
	return dir
}

func cgroupAt(dir string) Cgroup {
	if strings.Contains(dir, "/freezer/") {
		return Cgroup{freezer: dir}
	}
	return Cgroup{unified: dir}
}

func awaitFrozen(t *testing.T, dir string, want bool) {
	t.Helper()
	for start := time.Now(); cgroupAt(dir).freezerFiles().isFrozen() != want; time.Sleep(10 * time.Millisecond) {
		if time.Since(start) > time.Minute {
			t.Fatalf("frozen stays %v", !want)
		}
	}
}

func TestP5FreezeEndsWhenItsProcessIsKilled(t *testing.T) {
	if dir := os.Getenv("FREEZE_CGROUP"); dir != "" { // this is the process
		thaw, err := Freeze(t.Context(), []Cgroup{cgroupAt(dir)}, time.Hour, os.Getenv("FREEZE_RECORD"))
		if err == nil {
			time.Sleep(5 * time.Minute)
			err = thaw()
		}
		t.Fatal(err)
	}
	dir := newBusyCgroup(t)
	agent := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	agent.Env = append(os.Environ(), "FREEZE_CGROUP="+dir, "FREEZE_RECORD="+t.TempDir()+"/frozen")
	if err := agent.Start(); err != nil {
		t.Fatal(err)
	}
	awaitFrozen(t, dir, true)
	_ = agent.Process.Kill()
	_ = agent.Wait()
	awaitFrozen(t, dir, false)
}

func TestP5FreezeEndsWhileItsProcessHangs(t *testing.T) {
	dir := newBusyCgroup(t)
	thaw, err := Freeze(t.Context(), []Cgroup{cgroupAt(dir)}, 10*time.Second, t.TempDir()+"/frozen")
	if err != nil {
		t.Fatal(err)
	}
	awaitFrozen(t, dir, false)
	if err := thaw(); !errors.Is(err, runtime.ErrThawed) {
		t.Errorf("error = %v, want %v", err, runtime.ErrThawed)
	}
}
