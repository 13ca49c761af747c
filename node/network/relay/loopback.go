package relay

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
)

// Loopback listens at 127.0.0.1 on the node ports of Services, for the node's own processes. Forwarding these
// connections in the kernel would require route_localnet on all links. That setting would expose every loopback
// listener to other hosts. Safe for concurrent use.
type Loopback struct {
	relay *Relay
	wake  wakeup.Signal // triggers an update of the listeners

	mu       sync.Mutex
	services map[types.NamespacedName]map[uint16]netip.AddrPort // the target of each node port; guarded by mu

	listenersMu sync.Mutex
	listeners   map[uint16]net.Listener // guarded by listenersMu
}

// NewLoopback returns a Loopback that does nothing until Run.
func NewLoopback(log *slog.Logger) *Loopback {
	return &Loopback{
		relay:    New(log),
		wake:     wakeup.New(),
		services: map[types.NamespacedName]map[uint16]netip.AddrPort{},

		listeners: map[uint16]net.Listener{},
	}
}

// Apply records the node ports of changed Services; see routing.Subscriber. It never fails.
func (l *Loopback) Apply(_ context.Context, n *nodeproto.Network, changed nodeproto.NetworkChange) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	names := changed.Services
	if changed.Full {
		clear(l.services)
		for name := range n.Services {
			names = append(names, name)
		}
	}
	for _, name := range names {
		delete(l.services, name)
		if ports := nodePortTargets(n.Services[name]); len(ports) > 0 {
			l.services[name] = ports
		}
	}
	l.wake.Send()
	return nil
}

// nodePortTargets maps each TCP node port of a Service to its ClusterIP and port. svc may be nil.
func nodePortTargets(svc *corev1.Service) map[uint16]netip.AddrPort {
	if svc == nil {
		return nil
	}
	address, err := netip.ParseAddr(svc.Spec.ClusterIP)
	if err != nil {
		return nil // headless, or not allocated yet
	}
	ports := map[uint16]netip.AddrPort{}
	for _, p := range svc.Spec.Ports {
		if p.NodePort != 0 && (p.Protocol == corev1.ProtocolTCP || p.Protocol == "") {
			ports[uint16(p.NodePort)] = netip.AddrPortFrom(address, uint16(p.Port))
		}
	}
	return ports
}

// targets returns the target of each port.
func (l *Loopback) targets() map[uint16]netip.AddrPort {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := map[uint16]netip.AddrPort{}
	for _, ports := range l.services {
		maps.Copy(all, ports)
	}
	return all
}

// loopbackPorts returns ports that admit every client, since only the node's own processes can connect.
func loopbackPorts(targets map[uint16]netip.AddrPort) (ports []Port) {
	anyone := Clients{{Prefix: netip.PrefixFrom(netip.IPv4Unspecified(), 0)}}
	for number, target := range targets {
		ports = append(ports, Port{
			Frontend: Frontend{Protocol: corev1.ProtocolTCP, Number: number},
			Clients:  anyone,
			Targets:  []Target{{Address: target, Clients: anyone}},
		})
	}
	return ports
}

// Run listens on the ports until ctx is done. It skips ports that other processes use, and retries them after each
// Apply.
func (l *Loopback) Run(ctx context.Context) error {
	var serving sync.WaitGroup
	defer serving.Wait()
	defer l.listenOn(nil)
	for l.wake.Wait(ctx) {
		targets := l.targets()
		l.relay.SetPorts(loopbackPorts(targets))
		for _, listener := range l.listenOn(targets) {
			serving.Go(func() { l.relay.serveTCP(ctx, listener) })
		}
	}
	return nil
}

// listenOn closes the listeners that have no target, and opens those that are missing.
func (l *Loopback) listenOn(targets map[uint16]netip.AddrPort) (opened []*net.TCPListener) {
	l.listenersMu.Lock()
	defer l.listenersMu.Unlock()
	for port, listener := range l.listeners {
		if _, wanted := targets[port]; !wanted {
			listener.Close()
			delete(l.listeners, port)
		}
	}
	for port := range targets {
		if l.listeners[port] != nil {
			continue
		}
		address := net.TCPAddrFromAddrPort(netip.AddrPortFrom(localhost(), port))
		if listener, err := net.ListenTCP("tcp4", address); err == nil {
			l.listeners[port] = listener
			opened = append(opened, listener)
		}
	}
	return opened
}

func localhost() netip.Addr { return netip.AddrFrom4([4]byte{127, 0, 0, 1}) }

// OtherUsers returns what list does, without the Loopback's own listeners. They conflict with nothing: they serve their
// Service, and the kernel forwards a Pod's host port past them. No listener opens or closes while list runs.
func (l *Loopback) OtherUsers(list func() (hostport.Users, error)) (hostport.Users, error) {
	l.listenersMu.Lock()
	defer l.listenersMu.Unlock()
	own := map[string]bool{}
	for port := range l.listeners {
		own[hostport.TCP(int32(port))] = true
	}
	users, err := list()
	return slices.DeleteFunc(users, func(u hostport.User) bool { return u.Address == localhost() && own[u.Port] }), err
}
