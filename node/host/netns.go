package host

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// dialTimeout bounds a connection attempt on loopback.
const dialTimeout = 5 * time.Second

// OpenNetNS opens the network namespace of a sandbox's process. It returns an error if the pid no longer belongs to the
// sandbox, or if the process is in the agent's own namespace. Only a sandbox's namespace may be connected to the Pod
// network.
func OpenNetNS(id string, pid int) (*os.File, error) {
	ns, _, err := ReopenNetNS(id, pid, nil)
	return ns, err
}

// ReopenNetNS is like OpenNetNS, and also returns the identity of the namespace. It skips the checks if that equals
// checked, which is nil or the result of an earlier call for this sandbox. The checks cost more than the opening.
func ReopenNetNS(id string, pid int, checked os.FileInfo) (ns *os.File, identity os.FileInfo, err error) {
	path := "/proc/" + strconv.Itoa(pid) + "/ns/net"
	ns, err = os.Open(path)
	if err != nil {
		return nil, nil, err
	}
	// The checks come after opening: a pid may be reused, but an open file keeps its namespace.
	identity, err = ns.Stat()
	if err == nil && !os.SameFile(identity, checked) {
		err = checkNetNS(identity, id, pid)
	}
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("network namespace %s: %w", path, err), ns.Close())
	}
	return ns, identity, nil
}

func checkNetNS(ns os.FileInfo, id string, pid int) error {
	if !inContainer(pid, id) {
		return fmt.Errorf("process %d no longer belongs to container %s", pid, id)
	}
	// /proc/self shows the main thread, which another goroutine may have moved into this very namespace for a moment.
	own, err := os.Stat("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	if os.SameFile(own, ns) {
		return errors.New("it is the host's namespace")
	}
	return nil
}

// inContainer reports whether a process belongs to the container, by its cgroup. The pid that the engine last
// reported may belong to another process by now.
func inContainer(pid int, id string) bool {
	group, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cgroup")
	return err == nil && strings.Contains(string(group), id)
}

// DialIn connects to a port on the loopback interface of a network namespace.
func DialIn(ctx context.Context, ns *os.File, port uint16) (conn net.Conn, err error) {
	err = OnLockedThread(func() error {
		if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("enter the Pod's network namespace: %w", err)
		}
		conn, err = DialLoopback(ctx, port)
		return err
	})
	return conn, err
}

// OnLockedThread runs fn on a locked OS thread, which fn may move to another network namespace. The sockets that fn
// then opens and the processes that it starts stay in that namespace.
func OnLockedThread(fn func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		own, err := os.Open("/proc/thread-self/ns/net")
		if err != nil {
			done <- err
			return
		}
		defer own.Close()
		err = fn()
		if unix.Setns(int(own.Fd()), unix.CLONE_NEWNET) == nil {
			runtime.UnlockOSThread() // a thread that cannot move back stays locked and exits with the goroutine
		}
		done <- err
	}()
	return <-done
}

// DialLoopback tries IPv4 and then IPv6. It dials literal addresses, because a host name would be dialed on other
// threads, which are in the agent's namespace.
func DialLoopback(ctx context.Context, port uint16) (net.Conn, error) {
	dialer := net.Dialer{Timeout: dialTimeout}
	conn, err := dialer.DialContext(ctx, "tcp4", fmt.Sprintf("127.0.0.1:%d", port))
	if err == nil {
		return conn, nil
	}
	if conn, err := dialer.DialContext(ctx, "tcp6", fmt.Sprintf("[::1]:%d", port)); err == nil {
		return conn, nil
	}
	return nil, err
}
