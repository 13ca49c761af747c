package docker

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/mainstay-cluster/mainstay/node/docker/helper"
)

// startPause runs the sandbox program as a process of this host.
func startPause(t *testing.T) *exec.Cmd {
	t.Helper()
	program, err := helper.PauseProgram(runtime.GOARCH)
	check(t, err)
	path := filepath.Join(t.TempDir(), "pause")
	check(t, os.WriteFile(path, program, 0o755))
	cmd := exec.Command(path)
	check(t, cmd.Start())
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	return cmd
}

func TestPauseExitsOnSIGTERMAndSIGINT(t *testing.T) {
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		cmd := startPause(t)
		// First the signals that it ignores: if one of them killed it, the exit code would not be 0.
		for _, harmless := range []syscall.Signal{syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGCHLD} {
			awaitSleep(t, cmd.Process.Pid)
			check(t, cmd.Process.Signal(harmless))
		}
		check(t, cmd.Process.Signal(signal))
		if err := cmd.Wait(); err != nil {
			t.Errorf("after %s: %v", signal, err)
		}
	}
}

// awaitSleep waits until the program waits for signals. Before that, they would kill it like any other program.
func awaitSleep(t *testing.T, pid int) {
	t.Helper()
	const sigtimedwait = "128 "
	for deadline := time.Now().Add(hangGuard); time.Now().Before(deadline); runtime.Gosched() {
		call, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/syscall")
		check(t, err)
		if strings.HasPrefix(string(call), sigtimedwait) {
			return
		}
	}
	t.Fatal("the program does not wait for signals")
}

// An image with a new name would have to be loaded on every node again.
func TestPauseImageKeepsItsName(t *testing.T) {
	for goarch, want := range map[string]string{
		"amd64": "mainstay.dev/pause:756365ba979b",
		"arm64": "mainstay.dev/pause:0c0b6ebf04d0",
	} {
		made, err := helper.NewPauseImage(goarch)
		check(t, err)
		if made.Name != want {
			t.Errorf("the image for %s is called %s, want %s", goarch, made.Name, want)
		}
	}
	if _, err := helper.NewPauseImage("mips"); err == nil {
		t.Error("an image was made for an architecture without a program")
	}
}

func TestSandboxImageIsLoadedOnce(t *testing.T) {
	const pods = 6
	var loads, misses atomic.Int32
	allMissed := make(chan struct{})
	r := stubEngine(t, "1.41", http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		switch {
		case req.URL.Path == "/images/load":
			loads.Add(1)
		case loads.Load() > 0:
			respondJSON(w, map[string]string{"Id": "sha256:1"})
		default:
			if misses.Add(1) == pods {
				close(allMissed)
			}
			<-allMissed
			http.NotFound(w, req)
		}
	}))
	var racing sync.WaitGroup
	for range pods {
		racing.Go(func() {
			if id, err := r.pause.Ensure(t.Context()); id != "sha256:1" || err != nil {
				t.Errorf("got %q, %v", id, err)
			}
		})
	}
	racing.Wait()
	if loads.Load() != 1 {
		t.Errorf("the image was loaded %d times", loads.Load())
	}
}

func TestSandboxImageIsLookedUpAgainOnlyIfItIsGone(t *testing.T) {
	var isPresent atomic.Bool
	var lookups atomic.Int32
	r := stubEngine(t, "1.41", http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		switch {
		case req.URL.Path == "/images/load":
			isPresent.Store(true)
		case !isPresent.Load():
			http.NotFound(w, req)
		case req.URL.Path == "/containers/create":
			respondJSON(w, map[string]string{"Id": "sandbox"})
		default:
			lookups.Add(1)
			respondJSON(w, map[string]string{"Id": "sha256:1"})
		}
	}))
	create := func(id string) error {
		_, _, err := r.engine.Create(t.Context(), "sandbox", &container.Config{Image: id}, &container.HostConfig{})
		return err
	}
	for round := range int32(2) {
		isPresent.Store(false) // as after `docker image prune --all`
		for range 3 {
			check(t, r.pause.Use(t.Context(), create))
		}
		if lookups.Load() != round+1 {
			t.Errorf("the image was found %d times after %d removals", lookups.Load(), round+1)
		}
	}
}
