package wireguard

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"

	"github.com/vishvananda/netlink"
	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/mainstay-cluster/mainstay/internal/object/encryption"
)

// portRange is how many ports are tried, from encryption.DefaultPort on. Clusters may share a host.
const portRange = 10

// IsSupported reports whether this host can run WireGuard. It loads no kernel module.
func (*Tunnels) IsSupported() bool {
	for _, path := range []string{tunPath, "/sys/module/wireguard"} {
		if _, err := os.Stat(path); err == nil {
			return true
		}
	}
	return false
}

// device is the WireGuard device: the kernel's if there is one, or else that of a Process. It outlives the agent.
type device struct {
	process Process
	client  *wgctrl.Client // nil until ensure needs it
	name    string         // by which client knows it
}

// ensure returns the device's state. It creates the device if necessary. changed says that its routes are gone.
func (d *device) ensure(ctx context.Context, mtu int) (state *wgtypes.Device, changed bool, err error) {
	link, state, err := d.find()
	if err != nil {
		changed = true
		if err := d.create(ctx); err != nil {
			return nil, changed, err
		}
		link, state, err = d.find()
	}
	if err == nil && link.Attrs().MTU != mtu {
		err = netlink.LinkSetMTU(link, mtu)
	}
	if err == nil && link.Attrs().Flags&net.FlagUp == 0 {
		changed = true
		err = netlink.LinkSetUp(link)
	}
	if err == nil {
		err = d.ensurePort(state)
	}
	if err != nil {
		return nil, changed, fmt.Errorf("set up device %s: %w", d.process.Device, err)
	}
	return state, changed, nil
}

// find returns an error unless the device exists and responds.
func (d *device) find() (netlink.Link, *wgtypes.Device, error) {
	link, err := netlink.LinkByName(d.process.Device)
	if err != nil {
		return nil, nil, err
	}
	d.name = d.process.Device
	if link.Type() != "wireguard" {
		d.name = d.process.socketName()
	}
	if d.client == nil {
		d.client, err = wgctrl.New()
		if err != nil {
			return nil, nil, err
		}
	}
	state, err := d.client.Device(d.name)
	return link, state, err
}

// create replaces what is left of an earlier device.
func (d *device) create(ctx context.Context) error {
	if err := d.remove(); err != nil {
		return err
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name = d.process.Device
	kernelErr := netlink.LinkAdd(&netlink.Wireguard{LinkAttrs: attrs})
	if kernelErr == nil {
		return nil
	}
	if err := d.process.start(ctx); err != nil {
		return fmt.Errorf("the kernel has no WireGuard (%w), and wireguard-go cannot start: %w", kernelErr, err)
	}
	return nil
}

// ensurePort makes the device listen on the first free port of its range, unless it has one of them.
func (d *device) ensurePort(state *wgtypes.Device) error {
	const first, last = encryption.DefaultPort, encryption.DefaultPort + portRange - 1
	if first <= state.ListenPort && state.ListenPort <= last {
		return nil
	}
	for port := first; port <= last; port++ {
		probe, err := net.ListenUDP("udp", &net.UDPAddr{Port: port})
		if err != nil {
			continue
		}
		probe.Close()
		state.ListenPort = port
		return d.configure(wgtypes.Config{ListenPort: &port})
	}
	return fmt.Errorf("UDP ports %d to %d are all in use", first, last)
}

func (d *device) configure(config wgtypes.Config) error {
	if err := d.client.ConfigureDevice(d.name, config); err != nil {
		return fmt.Errorf("configure device %s: %w", d.process.Device, err)
	}
	return nil
}

// remove deletes the device, if there is one. Its Process then exits.
func (d *device) remove() error {
	d.close() // a client that was opened before the kernel's module was loaded would not use it
	link, err := netlink.LinkByName(d.process.Device)
	if err == nil {
		err = netlink.LinkDel(link)
	}
	if err != nil && !errors.As(err, new(netlink.LinkNotFoundError)) {
		return fmt.Errorf("delete device %s: %w", d.process.Device, err)
	}
	return d.process.removeSocket()
}

func (d *device) close() {
	if d.client != nil {
		_ = d.client.Close()
		d.client = nil
	}
}
