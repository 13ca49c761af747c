//go:build integration

package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// On a full disk, the server starts with the state that it has, and the node still manages its containers.
func TestUpStartsOnAFullDisk(t *testing.T) {
	t.Parallel()
	mount := t.TempDir()
	if err := syscall.Mount("tmpfs", mount, "tmpfs", 0, "size=128m,nr_inodes=1000"); err != nil {
		t.Fatalf("needs a small file system: %v", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(mount, syscall.MNT_DETACH) })
	s := newFixture(t, map[string]string{"web.yaml": web})
	s.data = filepath.Join(mount, "data")
	running, stop := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	fill(t, mount)

	s.startUp(t)
	starts := func() (n int) {
		for _, call := range s.containerCalls() {
			if call.Method == "StartContainer" {
				n++
			}
		}
		return n
	}
	before := starts()
	killOne(t, s.host)
	eventually(t, "a container that died is not started again", func() bool { return starts() > before })
}

// fill uses up the space of a file system, and then its inodes.
func fill(t *testing.T, dir string) {
	t.Helper()
	for _, content := range [][]byte{make([]byte, 1<<20), make([]byte, 4<<10), nil} {
		var err error
		for i := 0; err == nil; i++ {
			err = os.WriteFile(filepath.Join(dir, fmt.Sprintf("ballast-%d-%d", len(content), i)), content, 0o600)
		}
		if !errors.Is(err, syscall.ENOSPC) {
			t.Fatal(err)
		}
	}
}

// killOne kills a container, as if it had crashed.
func killOne(t *testing.T, host *runtimetest.Fake) {
	t.Helper()
	pods, err := host.Pods(t.Context())
	if err != nil || len(pods) == 0 {
		t.Fatalf("pods %v, %v", pods, err)
	}
	host.Kill(pods[0].Containers[0].ID, 1)
}
