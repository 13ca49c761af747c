// Package loopback listens at 127.0.0.1 on the node ports of Services, and relays connections from the node's own
// processes to the Services. Forwarding these connections in the kernel would require route_localnet on all links. That
// setting would expose every loopback listener to other hosts. Start at Relay.Run.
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

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/wakeup"
)

const (
	// dialTimeout bounds the time to connect to a Service.
	dialTimeout = 10 * time.Second
	// acceptRetryDelay is the pause after an error, such as too many open files.
	acceptRetryDelay = 100 * time.Millisecond
)

// Relay forwards connections from loopback to Services. Apply and Run may be called concurrently.
type Relay struct {
	wake wakeup.Signal // triggers an update of the listeners

	mu       sync.Mutex
	services map[types.NamespacedName]map[uint16]netip.AddrPort // the target of each node port; guarded by mu
}

// New returns a Relay that does nothing until Run.
func New() *Relay {
	return &Relay{
		wake:     wakeup.New(),
		services: map[types.NamespacedName]map[uint16]netip.AddrPort{},
	}
}

// Apply records the node ports of changed Services; see routing.Router. It never fails.
func (r *Relay) Apply(_ context.Context, n *nodeproto.Network, changed nodeproto.NetworkChange) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	names := changed.Services
	if changed.Full {
		clear(r.services)
		for name := range n.Services {
			names = append(names, name)
		}
	}
	for _, name := range names {
		delete(r.services, name)
		if ports := nodePortTargets(n.Services[name]); len(ports) > 0 {
			r.services[name] = ports
		}
	}
	r.wake.Send()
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

// Run listens on the ports until ctx is done. It skips ports that other processes use, and retries them after each
// Apply.
func (r *Relay) Run(ctx context.Context) error {
	var serving sync.WaitGroup
	defer serving.Wait()
	listeners := map[uint16]net.Listener{}
	defer func() {
		for _, l := range listeners {
			l.Close()
		}
	}()
	for r.wake.Wait(ctx) {
		targets := r.targets()
		for port, l := range listeners {
			if _, wanted := targets[port]; !wanted {
				l.Close()
				delete(listeners, port)
			}
		}
		for port := range targets {
			if listeners[port] != nil {
				continue
			}
			if l, err := net.Listen("tcp4", fmt.Sprint("127.0.0.1:", port)); err == nil {
				listeners[port] = l
				serving.Go(func() { r.serve(ctx, l, port) })
			}
		}
	}
	return nil
}

// serve relays connections until the listener is closed, and returns when all of them are closed.
func (r *Relay) serve(ctx context.Context, l net.Listener, port uint16) {
	var relaying sync.WaitGroup
	defer relaying.Wait()
	for {
		conn, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			backoff.Sleep(ctx, acceptRetryDelay)
			continue
		}
		relaying.Go(func() { r.relayConn(ctx, conn.(*net.TCPConn), port) })
	}
}

// relayConn connects a client to the Service that currently owns the node port, until both sides have closed or ctx is
// done.
func (r *Relay) relayConn(ctx context.Context, client *net.TCPConn, port uint16) {
	defer client.Close()
	dialer := net.Dialer{Timeout: dialTimeout}
	conn, err := dialer.DialContext(ctx, "tcp4", r.targets()[port].String())
	if err != nil {
		_ = client.SetLinger(0) // a reset is the only way to report the failure to the client
		return
	}
	service := conn.(*net.TCPConn)
	defer service.Close()
	defer context.AfterFunc(ctx, func() { client.Close(); service.Close() })()
	var upstream sync.WaitGroup
	upstream.Go(func() { copyStream(service, client) })
	copyStream(client, service)
	upstream.Wait()
}

// copyStream copies one direction of a connection, and propagates its close.
func copyStream(to, from *net.TCPConn) {
	if _, err := io.Copy(to, from); err != nil {
		to.Close() // the other direction would wait forever
		from.Close()
		return
	}
	_ = to.CloseWrite() // an error means that the connection is closed
}
