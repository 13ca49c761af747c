package wireguard

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"

	wgdevice "golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/tun"

	"github.com/mainstay-cluster/mainstay/node/host"
)

const (
	tunPath = "/dev/net/tun"
	// socketDir is where wgctrl and the wg command look for devices in user space.
	socketDir = "/var/run/wireguard"
	// programName is the name of the process, and of its copy of this binary. The original cannot be overwritten while
	// it runs, and that is a common way to upgrade.
	programName = "mainstay-wg"
)

// Process is wireguard-go in a process of its own, so that tunnels work while the agent is down (P5). It is used if the
// kernel has no WireGuard. It knows nothing of the cluster, and exits when its device is deleted.
type Process struct {
	Device string
	Dir    string // as in Config
}

// socketName differs from the device's name, since network namespaces share socketDir.
func (p Process) socketName() string {
	return fmt.Sprintf("%s-%.4x", p.Device, sha256.Sum256([]byte(p.Dir)))
}

func (p Process) socket() string { return filepath.Join(socketDir, p.socketName()+".sock") }

func (p Process) removeSocket() error { return os.RemoveAll(p.socket()) }

// start starts the process, and returns when its device can be configured.
func (p Process) start(ctx context.Context) error {
	if _, err := os.Stat(tunPath); err != nil {
		return err
	}
	program := filepath.Join(p.Dir, programName)
	if err := host.CopyProgram(program, "/proc/self/exe"); err != nil {
		return fmt.Errorf("copy the binary: %w", err)
	}
	// The flags come first, so that a test binary rejects them.
	return host.StartDaemon(ctx, program, "--device="+p.Device, "--dir="+p.Dir, "wireguard-go")
}

// Run is the main function of the process. It returns when ctx is done or the device has been deleted.
func (p Process) Run(ctx context.Context) error {
	tunDevice, err := tun.CreateTUN(p.Device, wgdevice.DefaultMTU)
	if err != nil {
		return fmt.Errorf("create a TUN device: %w", err)
	}
	device := wgdevice.NewDevice(tunDevice, newDualStackBind(), wgdevice.NewLogger(wgdevice.LogLevelSilent, ""))
	defer device.Close()
	listener, err := p.listen()
	if err != nil {
		return fmt.Errorf("listen for the agent: %w", err)
	}
	defer listener.Close()
	go func() { // ends with the process
		for agent, err := listener.Accept(); err == nil; agent, err = listener.Accept() {
			go device.IpcHandle(agent)
		}
	}()
	if err := host.DaemonReady(); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
	case <-device.Wait():
	}
	return nil
}

// listen opens the socket. Whoever can connect to it can read the private key.
func (p Process) listen() (net.Listener, error) {
	if err := os.MkdirAll(socketDir, 0o755); err != nil {
		return nil, err
	}
	syscall.Umask(0o077)
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: p.socket()})
	if err != nil {
		return nil, err
	}
	listener.SetUnlinkOnClose(false) // the path may be that of a successor by then
	return listener, nil
}
