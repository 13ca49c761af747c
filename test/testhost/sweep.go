package testhost

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/lists"
)

// unclaimedAge is the age at which a site without an owner counts as abandoned. A running test claims its site
// microseconds after creating the directory.
const unclaimedAge = time.Minute

// claim records this process as the site's owner, by pid and start time, because pids are reused.
func (s *site) claim() error {
	pid := os.Getpid()
	return os.WriteFile(filepath.Join(s.dir, "owner"), fmt.Appendf(nil, "%d %s", pid, startTime(pid)), 0o644)
}

// startTime returns when a process started, in clock ticks since boot, or "" if there is no such process.
func startTime(pid int) string {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return ""
	}
	const startField = 22 - 3 // counted after "pid (name)", because a name may contain spaces
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	return fields[startField]
}

// lockSites keeps all other tests on this machine from calling sweep and from creating sites. Otherwise a slow sweep
// could remove a new site that has the number of an abandoned one.
func lockSites(t testing.TB) (unlock func()) {
	t.Helper()
	lock, err := os.OpenFile(filepath.Join(os.TempDir(), prefix+".lock"), os.O_CREATE|os.O_RDONLY, 0o644)
	must(t, err)
	must(t, syscall.Flock(int(lock.Fd()), syscall.LOCK_EX))
	return func() { lock.Close() }
}

// sweep removes the sites of test processes that have exited. The caller holds lockSites.
func sweep(t testing.TB) {
	t.Helper()
	dirs, err := filepath.Glob(filepath.Join(os.TempDir(), prefix+"[0-9]*"))
	must(t, err)
	for _, dir := range dirs {
		number, err := strconv.Atoi(strings.TrimPrefix(filepath.Base(dir), prefix))
		if err != nil || !isAbandoned(dir) {
			continue
		}
		s := &site{number: number, name: filepath.Base(dir), dir: dir}
		if err := s.remove(); err != nil {
			t.Logf("remove %s, left behind by a killed test: %v", dir, err)
		}
	}
}

// isAbandoned reports whether the process that owned a site's directory is gone.
func isAbandoned(dir string) bool {
	owner, err := os.ReadFile(filepath.Join(dir, "owner"))
	pidText, start, _ := strings.Cut(string(owner), " ")
	if err == nil && start != "" {
		pid, _ := strconv.Atoi(pidText)
		return startTime(pid) != start
	}
	stat, err := os.Stat(dir)
	return err == nil && time.Since(stat.ModTime()) > unclaimedAge
}

// remove kills and removes everything that belongs to the site. It needs only the site's name and directory. The
// directory is removed last: it reserves the number, and lets a later sweep finish an interrupted removal.
func (s *site) remove() error {
	return errors.Join(
		s.killProcesses(),
		unmount(s.dir),
		s.removeCgroups(),
		s.removeNamespaces(),
		removeDeadWireGuardSockets(),
		os.RemoveAll(s.dir),
	)
}

// removeDeadWireGuardSockets removes what the killed WireGuard processes of nodes have left in a shared directory.
func removeDeadWireGuardSockets() (err error) {
	paths, _ := filepath.Glob("/var/run/wireguard/mw-*.sock") // the pattern is valid
	for _, path := range paths {
		conn, dialErr := net.Dial("unix", path)
		if dialErr == nil {
			conn.Close()
		} else if errors.Is(dialErr, syscall.ECONNREFUSED) {
			err = errors.Join(err, os.RemoveAll(path))
		}
	}
	return err
}

// killProcesses kills the site's processes and waits until they are gone.
func (s *site) killProcesses() error {
	deadline := time.Now().Add(waitTimeout)
	for {
		pids := s.processes()
		if len(pids) == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("processes %v are still running after SIGKILL", pids)
		}
		for _, pid := range pids {
			syscall.Kill(pid, syscall.SIGKILL)
		}
		time.Sleep(pollInterval)
	}
}

// processes lists the site's processes, children before their parents. It finds every process in the site's network
// namespaces, its engines with their containerd and shims (by command line), and all their descendants.
func (s *site) processes() []int {
	var found []int
	children, namespaces := map[int][]int{}, s.namespaces()
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil || pid == os.Getpid() {
			continue
		}
		parent, state := parentOf(pid)
		if state == "Z" {
			continue // dead, but not reaped by its parent yet
		}
		children[parent] = append(children[parent], pid)
		ns, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", pid))
		if slices.Contains(namespaces, ns) || s.owns(pid) {
			found = append(found, pid)
		}
	}
	for i := 0; i < len(found); i++ {
		for _, child := range children[found[i]] {
			found = lists.AppendNew(found, child)
		}
	}
	slices.Reverse(found)
	return found
}

// namespaces returns the site's network namespaces in the form that /proc/PID/ns/net links to.
func (s *site) namespaces() (links []string) {
	for _, path := range s.namespaceFiles() {
		var stat syscall.Stat_t
		if syscall.Stat(path, &stat) == nil {
			links = append(links, fmt.Sprintf("net:[%d]", stat.Ino))
		}
	}
	return links
}

// owns reports whether a process is an engine, containerd or shim of the site: they have the site's directory or
// containerd namespace in their command lines.
func (s *site) owns(pid int) bool {
	cmdline, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	program, _, _ := bytes.Cut(cmdline, []byte{0})
	name := filepath.Base(string(program))
	isEngine := slices.Contains([]string{"dockerd", "containerd", "nsenter"}, name)
	if !isEngine && !strings.HasPrefix(name, "containerd-shim") {
		return false
	}
	return bytes.Contains(cmdline, []byte(s.dir+"/")) || bytes.Contains(cmdline, []byte("-namespace\x00"+s.name+"-"))
}

// parentOf returns a process's parent and its one-letter state. If there is no such process, the state is "Z" (zombie).
func parentOf(pid int) (parent int, state string) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, "Z"
	}
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	parent, _ = strconv.Atoi(fields[1])
	return parent, fields[0]
}

// unmount unmounts everything at or below a directory, innermost first.
func unmount(dir string) error {
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return err
	}
	var points []string
	for line := range strings.Lines(string(mounts)) {
		const pointField = 4
		fields := strings.Fields(line)
		if len(fields) > pointField && strings.HasPrefix(fields[pointField]+"/", dir+"/") {
			points = append(points, fields[pointField])
		}
	}
	for _, point := range slices.Backward(points) {
		if err := syscall.Unmount(point, syscall.MNT_DETACH); err != nil && !errors.Is(err, syscall.EINVAL) {
			return fmt.Errorf("unmount %s: %w", point, err)
		}
	}
	return nil
}

// removeNamespaces removes the site's network namespaces, and with them all their links. It removes the test process's
// own link explicitly: the kernel takes a while to clean up a namespace, and the next test may need the link's name.
func (s *site) removeNamespaces() error {
	var errs []error
	if _, err := net.InterfaceByName(s.name); err == nil {
		errs = append(errs, tryRun("ip", "link", "del", s.name))
	}
	for _, path := range s.namespaceFiles() {
		errs = append(errs, tryRun("ip", "netns", "del", filepath.Base(path)))
	}
	return errors.Join(errs...)
}

func (s *site) namespaceFiles() []string {
	paths, _ := filepath.Glob("/run/netns/" + s.name + "-*") // the pattern is valid
	return paths
}
