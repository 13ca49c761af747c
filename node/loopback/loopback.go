// Package loopback listens at 127.0.0.1 on the node ports of Services, and relays connections from the node's own
// programs to the Services. The kernel could forward them only with route_localnet on all links, which would expose
// everything that listens on loopback to other machines. Start at Relay.Run.
package loopback

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/link"
)

const (
	// connectWithin bounds the time to connect to a Service.
	connectWithin = 10 * time.Second
	// acceptAgain is the pause after an error, such as too many open files.
	acceptAgain = 100 * time.Millisecond
)

// Relay forwards connections from loopback to Services. Apply and Run may be called concurrently.
type Relay struct {
	wake chan struct{} // capacity 1: triggers an update of the listeners

	mu       sync.Mutex
	services map[types.NamespacedName]map[uint16]netip.AddrPort // where each node port leads; guarded by mu
}

// New returns a Relay that does nothing until Run.
func New() *Relay {
	return &Relay{
		wake:     make(chan struct{}, 1),
		services: map[types.NamespacedName]map[uint16]netip.AddrPort{},
	}
}

// Apply records the node ports of changed Services; see routing.Router. It never fails.
func (r *Relay) Apply(_ context.Context, n *link.Network, changed link.NetworkChange) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	names := changed.Services
	if changed.Whole {
		clear(r.services)
		for name := range n.Services {
			names = append(names, name)
		}
	}
	for _, name := range names {
		delete(r.services, name)
		if ports := portsOf(n.Services[name]); len(ports) > 0 {
			r.services[name] = ports
		}
	}
	select {
	case r.wake <- struct{}{}:
	default:
	}
	return nil
}

// portsOf maps each TCP node port of a Service to its cluster address and port. svc may be nil.
func portsOf(svc *corev1.Service) map[uint16]netip.AddrPort {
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

// targets returns where each port leads.
func (r *Relay) targets() map[uint16]netip.AddrPort {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := map[uint16]netip.AddrPort{}
	for _, ports := range r.services {
		for port, target := range ports {
			all[port] = target
		}
	}
	return all
}

// Run listens on the ports until ctx ends. It skips ports that other programs use, and retries them after each Apply.
func (r *Relay) Run(ctx context.Context) error {
	var serving sync.WaitGroup
	defer serving.Wait()
	open := map[uint16]net.Listener{}
	defer func() {
		for _, l := range open {
			l.Close()
		}
	}()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.wake:
		}
		targets := r.targets()
		for port, l := range open {
			if _, wanted := targets[port]; !wanted {
				l.Close()
				delete(open, port)
			}
		}
		for port := range targets {
			if open[port] != nil {
				continue
			}
			if l, err := net.Listen("tcp4", fmt.Sprint("127.0.0.1:", port)); err == nil {
				open[port] = l
				serving.Go(func() { r.serve(ctx, l, port) })
			}
		}
	}
}

// serve relays connections until the listener is closed, and returns when all of them have ended.
func (r *Relay) serve(ctx context.Context, l net.Listener, port uint16) {
	var relaying sync.WaitGroup
	defer relaying.Wait()
	for {
		conn, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			select {
			case <-time.After(acceptAgain):
			case <-ctx.Done():
			}
			continue
		}
		relaying.Go(func() { r.relayConn(ctx, conn.(*net.TCPConn), port) })
	}
}

// relayConn connects a client to the Service that currently has the port, until both sides have closed or ctx ends.
func (r *Relay) relayConn(ctx context.Context, client *net.TCPConn, port uint16) {
	defer client.Close()
	dialer := net.Dialer{Timeout: connectWithin}
	conn, err := dialer.DialContext(ctx, "tcp4", r.targets()[port].String())
	if err != nil {
		_ = client.SetLinger(0) // a reset is the only way to report the failure to the client
		return
	}
	service := conn.(*net.TCPConn)
	defer service.Close()
	defer context.AfterFunc(ctx, func() { client.Close(); service.Close() })()
	var upstream sync.WaitGroup
	upstream.Go(func() { forward(service, client) })
	forward(client, service)
	upstream.Wait()
}

// forward copies one direction of a connection, and propagates its close.
func forward(to, from *net.TCPConn) {
	if _, err := io.Copy(to, from); err != nil {
		to.Close() // the other direction would wait forever
		from.Close()
		return
	}
	_ = to.CloseWrite() // an error means that it is closed
}
