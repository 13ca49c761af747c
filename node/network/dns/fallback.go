package dns

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/node/host"
)

// Fallback describes the process that serves DNS while the agent is down (P5).
//
// While the agent runs, that process is only a waiting shell, which holds copies of the DNS sockets. When the agent
// exits or dies, the shell runs the agent's binary, which calls RunFallback. The next agent takes the sockets back.
// They are never closed, so queries wait in them meanwhile.
type Fallback struct {
	Cluster   string   // the cluster's id
	Args      []string // make this binary call RunFallback
	AgentLock string   // the abstract Unix socket on which every version of the agent listens
}

// fallbackName is the name of the process.
const fallbackName = "mainstay-dns"

// The descriptors that the process inherits.
const (
	fdBinary = 3 + iota
	fdBinaryCopy
	fdUDP
	fdTCP
	fdHandover
)

// fallbackScript runs the binary whose descriptor it reads, or else fdBinary. It does not ignore SIGTERM: if it cannot
// leave the agent's cgroup, systemd must be able to stop it.
const fallbackScript = `echo ready
read -r fd
[ "$fd" = none ] && exit
[ -n "$fd" ] && [ -x "/proc/self/fd/$fd" ] || fd=3
exec "/proc/self/fd/$fd" "$@" >/dev/null`

// dismissed is the line that makes fallbackScript exit.
const dismissed = "none\n"

var errFallbackNotNeeded = errors.New("the DNS sockets are closed")

// keepFallbackReady keeps a shell waiting until ctx is done. The shell then becomes the fallback server, unless the
// cause is errFallbackNotNeeded.
func (s *Server) keepFallbackReady(ctx context.Context, l *listener) {
	for hasWarned := false; ; hasWarned = true {
		err := s.config.Fallback.watch(ctx, l)
		if ctx.Err() != nil {
			return
		}
		if !hasWarned {
			s.config.Log.Warn("no fallback DNS server is ready to replace this agent; retrying", "err", err)
		}
		if !backoff.Sleep(ctx, listenRetryDelay) {
			return
		}
	}
}

// watch runs one shell, until that dies or ctx is done.
func (f *Fallback) watch(ctx context.Context, l *listener) error {
	binary, binaryCopy, err := openBinary()
	if err != nil {
		return err
	}
	defer closeFiles([]*os.File{binary, binaryCopy})
	watchdog, err := f.startWatchdog(l, binary, binaryCopy)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() {
		if errors.Is(context.Cause(ctx), errFallbackNotNeeded) {
			watchdog.Trigger(dismissed)
			return
		}
		l.isShared.Store(true)
		watchdog.Trigger(copyBinary(binaryCopy, binary))
	})
	defer stop()
	watchdog.AwaitOutputEnd()
	if l.isShared.Load() {
		return nil // it outlives this process
	}
	return errors.Join(errors.New("its shell has exited"), watchdog.Wait())
}

// openBinary opens the running binary, and an empty file for copyBinary.
func openBinary() (binary, binaryCopy *os.File, err error) {
	binary, err = os.Open("/proc/self/exe")
	if err != nil {
		return nil, nil, err
	}
	if fd, err := unix.MemfdCreate(fallbackName, unix.MFD_CLOEXEC); err == nil {
		return binary, os.NewFile(uintptr(fd), fallbackName), nil
	}
	binaryCopy, err = os.Open(os.DevNull) // the kernel forbids programs in memory, so copyBinary will fail
	return binary, binaryCopy, err
}

// copyBinary copies the binary into memory, and returns the line that makes fallbackScript run the copy. A file cannot
// be overwritten while it runs, and overwriting it is a common way to upgrade a program that has been stopped.
func copyBinary(to, from *os.File) string {
	if _, err := io.Copy(to, from); err != nil {
		return ""
	}
	return strconv.Itoa(fdBinaryCopy) + "\n"
}

func (f *Fallback) startWatchdog(l *listener, binary, binaryCopy *os.File) (*host.Watchdog, error) {
	handover, err := net.ListenUnix("unix", &net.UnixAddr{Name: handoverSocket(f.Cluster)})
	if err != nil {
		return nil, err
	}
	defer handover.Close()
	sockets, err := dupSockets(l.udp, l.tcp, handover)
	defer closeFiles(sockets)
	if err != nil {
		return nil, err
	}
	files := append([]*os.File{binary, binaryCopy}, sockets...)
	return host.StartWatchdog(fallbackScript, append([]string{fallbackName}, f.Args...), files)
}

// dupSockets returns copies of sockets. Those of their File methods would make the sockets block once a child process
// inherits them.
func dupSockets(sockets ...syscall.Conn) (files []*os.File, err error) {
	for _, socket := range sockets {
		raw, err := socket.SyscallConn()
		if err != nil {
			return files, err
		}
		var dup int
		controlErr := raw.Control(func(fd uintptr) { dup, err = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) })
		if err := errors.Join(controlErr, err); err != nil {
			return files, err
		}
		files = append(files, os.NewFile(uintptr(dup), "socket"))
	}
	return files, nil
}

func closeFiles(files []*os.File) {
	for _, f := range files {
		f.Close()
	}
}

// RunFallback is Run for the process that Fallback describes. Call Apply first. It returns when ctx is done, an agent
// has taken over, or the node's network has been removed.
func (s *Server) RunFallback(ctx context.Context) error {
	_ = os.WriteFile("/proc/self/comm", []byte(fallbackName), 0) // ps would show the number of a descriptor
	l, handover, err := inheritSockets()
	if err != nil {
		return fmt.Errorf("inherit the agent's sockets: %w", err)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	served := make(chan error, 1)
	go func() {
		defer stop()
		served <- l.run(ctx, s, nil)
	}()
	if successor := s.config.Fallback.awaitSuccessor(ctx, handover, l.address().Addr()); successor != nil {
		defer successor.Close() // tells StopFallback that the sockets are closed
		err = handOver(successor, l)
	}
	stop()
	return errors.Join(err, <-served)
}

func inheritSockets() (*listener, *net.UnixListener, error) {
	var files []*os.File
	for _, fd := range []uintptr{fdUDP, fdTCP, fdHandover, fdBinary, fdBinaryCopy} {
		files = append(files, os.NewFile(fd, "inherited"))
	}
	defer closeFiles(files)
	l, err := listenerFromFiles(files[0], files[1])
	if err != nil {
		return nil, nil, err
	}
	handover, err := net.FileListener(files[2])
	if err != nil {
		return nil, nil, err
	}
	return l, handover.(*net.UnixListener), nil
}

const (
	// fallbackCheckInterval is how often the fallback server checks whether it is still needed.
	fallbackCheckInterval = time.Second
	// olderAgentChecks is how many checks in a row must find an agent that has not connected. That one is too old to
	// ask for the sockets, and waits for the port.
	olderAgentChecks = 3
)

// awaitSuccessor returns the connection that asks for the sockets, or nil if the fallback server should just exit. It
// closes handover, so that the successor can use that name.
func (f *Fallback) awaitSuccessor(ctx context.Context, handover *net.UnixListener, address netip.Addr) *net.UnixConn {
	defer handover.Close()
	defer context.AfterFunc(ctx, func() { handover.Close() })()
	for checks := 0; checks < olderAgentChecks && hasAddress(address); {
		_ = handover.SetDeadline(time.Now().Add(fallbackCheckInterval)) // if this fails, so does AcceptUnix
		conn, err := handover.AcceptUnix()
		switch {
		case err == nil && awaitRequest(ctx, conn):
			return conn
		case err == nil:
			conn.Close()
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return nil
		case f.isAnotherAgentRunning(ctx):
			checks++
		default:
			checks = 0
		}
	}
	return nil
}

// isAnotherAgentRunning ignores the agent that has started this process, which may be slow to exit.
func (f *Fallback) isAnotherAgentRunning(ctx context.Context) bool {
	conn, pid := dialTrusted(ctx, f.AgentLock)
	if conn == nil {
		return false
	}
	conn.Close()
	return pid != os.Getppid()
}

// hasAddress reports whether the host still has an address.
func hasAddress(address netip.Addr) bool {
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(address, 0)))
	if err == nil {
		conn.Close()
	}
	return !errors.Is(err, syscall.EADDRNOTAVAIL)
}
