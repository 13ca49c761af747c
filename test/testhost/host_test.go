//go:build integration

package testhost

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// container has the fields of a Docker container that these tests look at.
type container struct {
	ID    string `json:"Id"`
	State struct {
		Pid     int
		Running bool
	}
}

func start(t *testing.T, h *Host, image string) container {
	t.Helper()
	var c container
	h.API(t, "POST", "/containers/create", map[string]any{"Image": image, "Cmd": []string{"sleep", "600"}}, &c)
	h.API(t, "POST", "/containers/"+c.ID+"/start", nil, nil)
	h.API(t, "GET", "/containers/"+c.ID+"/json", nil, &c)
	return c
}

// The gate runs this first. If it fails, the gate uses the installed engine.
func TestCurrentEngineRunsWithContainerdsStore(t *testing.T) {
	const oldestMajor = 28
	t.Setenv(engineEnv, "current")
	h := New(t)
	var info struct {
		ServerVersion, Driver string
	}
	h.API(t, "GET", "/info", nil, &info)
	var major int
	if _, err := fmt.Sscanf(info.ServerVersion, "%d.", &major); err != nil || major < oldestMajor {
		t.Errorf("the engine has version %s, want %d or newer", info.ServerVersion, oldestMajor)
	}
	if info.Driver != "overlayfs" {
		t.Errorf("the engine uses the driver %s, want containerd's overlayfs", info.Driver)
	}
	h.BusyboxImage(t, "busybox:1")
	project := filepath.Join(t.TempDir(), "compose.yaml")
	must(t, os.WriteFile(project, []byte(`services: {hello: {image: "busybox:1", command: "true"}}`), 0o644))
	h.Run(t, "docker-compose", "--host", h.DockerHost(), "--file", project, "run", "--no-TTY", "hello")
}

func TestHostsReachEachOtherAndTheTest(t *testing.T) {
	network := NewNetwork(t)
	a, b := network.BareHost(t), network.BareHost(t)
	a.Reach(t, b.IP)
	a.Reach(t, network.Gateway())
}

func TestDelayedHostAnswersLater(t *testing.T) {
	const mean, jitter = 200 * time.Millisecond, 50 * time.Millisecond
	network := NewNetwork(t)
	a, b := network.BareHost(t), network.BareHost(t)
	echo := func() time.Duration {
		begun := time.Now()
		a.Reach(t, b.IP)
		return time.Since(begun)
	}
	end := b.Delay(t, mean, jitter)
	echo() // waits for the new link and for ARP, which would slow down the next answer
	if took := echo(); took < 2*(mean-jitter) {
		t.Errorf("an answer took %s, want at least %s", took, 2*(mean-jitter))
	}
	end()
	fastest := echo()
	for start := time.Now(); time.Since(start) < waitTimeout; { // starting the command may take long on a busy machine
		fastest = min(fastest, echo())
		if fastest < 2*(mean-jitter) {
			return
		}
	}
	t.Errorf("the fastest answer took %s after the delay", fastest)
}

func TestContainersOutliveTheirEngine(t *testing.T) {
	h := New(t)
	h.BusyboxImage(t, "busybox:1")
	want := start(t, h, "busybox:1")
	h.StopEngine(t)
	h.StartEngine(t)
	h.KillEngine(t)
	h.StartEngine(t)
	h.FreezeEngine(t)
	h.ThawEngine(t)
	var got container
	h.API(t, "GET", "/containers/"+want.ID+"/json", nil, &got)
	if got != want {
		t.Errorf("container %+v became %+v", want, got)
	}
}

func TestContainersAreInTheirHostsCgroup(t *testing.T) {
	h := New(t)
	h.BusyboxImage(t, "busybox:1")
	group := read(t, fmt.Sprintf("/proc/%d/cgroup", start(t, h, "busybox:1").State.Pid))
	if !strings.Contains(string(group), "/"+h.Name+"/") {
		t.Errorf("a container of %s is in the control groups\n%s", h.Name, group)
	}
}

func TestWipedEngineIsEmpty(t *testing.T) {
	h := New(t)
	h.BusyboxImage(t, "busybox:1")
	start(t, h, "busybox:1")
	h.KillEngine(t)
	h.StartEngine(t, "--live-restore=false")
	h.StopEngine(t)
	h.WipeEngine(t)
	h.StartEngine(t)
	for _, list := range []string{"/containers/json?all=1", "/images/json?all=1"} {
		var left []any
		if h.API(t, "GET", list, nil, &left); len(left) > 0 {
			t.Errorf("%s: %v", list, left)
		}
	}
}

// TestMachineIsLeftAsItWas kills a test process that has a host and a disk, and checks that the next sweep removes
// both.
func TestMachineIsLeftAsItWas(t *testing.T) {
	if os.Getenv("TESTHOST_VICTIM") != "" {
		h := New(t)
		h.BusyboxImage(t, "busybox:1")
		command := h.Command(t.Context(), "sleep", "600")
		must(t, command.Start())
		container := start(t, h, "busybox:1")
		disk := NewDisk(t, 64<<20)
		fmt.Printf(victimReport, h.Dir, container.State.Pid, command.Process.Pid, disk.Dir)
		select {}
	}
	victim := exec.Command("/proc/self/exe", "-test.run=^TestMachineIsLeftAsItWas$")
	victim.Env = append(os.Environ(), "TESTHOST_VICTIM=1")
	out, err := victim.StdoutPipe()
	must(t, err)
	must(t, victim.Start())
	var dir, disk string
	var container, command int
	if _, err := fmt.Fscanf(out, victimReport, &dir, &container, &command, &disk); err != nil {
		t.Fatalf("the victim did not start: %v", err)
	}
	defer lockSites(t)() // or another test could take the numbers of the victim's sites
	must(t, victim.Process.Kill())
	victim.Wait()

	sweep(t)

	for _, left := range []string{dir, disk} {
		if _, err := os.Stat(left); !os.IsNotExist(err) {
			t.Errorf("%s is still there", left)
		}
	}
	if left, _ := filepath.Glob(filepath.Join(cgroupRoot, "*", filepath.Base(filepath.Dir(dir))+"-*")); len(left) > 0 {
		t.Errorf("control groups are still there: %v", left)
	}
	for what, pid := range map[string]int{"container": container, "command": command} {
		if _, state := parentOf(pid); state != "Z" {
			t.Errorf("the %s, process %d, still runs", what, pid)
		}
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	must(t, err)
	for _, site := range []string{filepath.Dir(dir), filepath.Dir(disk)} {
		if strings.Contains(string(mounts), site+"/") {
			t.Errorf("something is still mounted below %s", site)
		}
		inSite := func(file string) bool { return strings.HasPrefix(file, site+"/") }
		for start := time.Now(); slices.ContainsFunc(loopFiles(t), inSite); time.Sleep(pollInterval) {
			if time.Since(start) > waitTimeout { // the kernel frees loop devices in the background
				t.Fatalf("a loop device still uses a file below %s", site)
			}
		}
	}
}

// victimReport lists what the process that TestMachineIsLeftAsItWas kills has created.
const victimReport = "site=%s container=%d command=%d disk=%s\n"

// loopFiles returns the files behind all loop devices.
func loopFiles(t *testing.T) (files []string) {
	t.Helper()
	devices, err := filepath.Glob("/sys/block/loop*/loop/backing_file")
	must(t, err)
	for _, device := range devices {
		file, _ := os.ReadFile(device) // it may be gone by now
		files = append(files, string(file))
	}
	return files
}

func TestSweepKeepsHostsOfRunningTests(t *testing.T) {
	h := NewNetwork(t).BareHost(t)
	defer lockSites(t)()
	sweep(t)
	if _, err := os.Stat(h.Dir); err != nil {
		t.Error(err)
	}
}
