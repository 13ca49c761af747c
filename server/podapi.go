package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/serve"
	"github.com/mainstay-cluster/mainstay/state"
)

// servePods serves the API to this node's Pods at their gateway address, if the API listens only on loopback.
// Connections from anywhere else are dropped.
func (l localNode) servePods(ctx context.Context, node string) error {
	if l.podEndpoint != "" {
		return nil
	}
	pods, err := l.awaitPodCIDR(ctx, node, netip.Prefix{})
	for err == nil {
		current := pods
		g, ctx := errgroup.WithContext(ctx)
		g.Go(func() error { return l.servePodsIn(ctx, current) })
		g.Go(func() (err error) {
			pods, err = l.awaitPodCIDR(ctx, node, current)
			return cmp.Or(err, errNewPodCIDR)
		})
		err = g.Wait()
		if errors.Is(err, errNewPodCIDR) {
			err = nil
		}
	}
	return err
}

var errNewPodCIDR = errors.New("the node has another Pod range")

func (l localNode) servePodsIn(ctx context.Context, pods netip.Prefix) error {
	_, port, err := net.SplitHostPort(l.localAddress)
	if err != nil {
		return fmt.Errorf("parse the API's address: %w", err)
	}
	address := net.JoinHostPort(pods.Masked().Addr().Next().String(), port)
	config := net.ListenConfig{Control: allowMissingAddress}
	listener, err := config.Listen(ctx, "tcp", address)
	if err != nil {
		l.log.Warn("Pods cannot reach the API: default/kubernetes has no endpoints", "err", err)
		return nil
	}
	defer listener.Close()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return l.members.ServePodsAt(ctx, address) })
	g.Go(func() error {
		return serve.TLS(ctx, l.httpServer(), &podRangeListener{Listener: listener, pods: pods}, l.log)
	})
	return g.Wait()
}

// awaitPodCIDR waits until the node has a range of Pod addresses other than previous.
func (l localNode) awaitPodCIDR(ctx context.Context, node string, previous netip.Prefix) (netip.Prefix, error) {
	var pods netip.Prefix
	err := l.store.Await(ctx, func(r state.Reader) bool {
		if n, ok := state.Get[*corev1.Node](r, state.Key{Name: node}); ok {
			pods, _ = netip.ParsePrefix(n.Spec.PodCIDR) // invalid until the node has a range
		}
		return pods.IsValid() && pods != previous
	})
	return pods, err
}

// allowMissingAddress lets a socket listen on an address that the host does not have yet. The gateway address appears
// only when the first Pod starts.
func allowMissingAddress(_, _ string, c syscall.RawConn) (err error) {
	if controlErr := c.Control(func(fd uintptr) {
		err = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_IP, syscall.IP_FREEBIND, 1)
	}); controlErr != nil {
		return controlErr
	}
	return err
}

// podRangeListener is a listener that accepts connections from a range of Pods only.
type podRangeListener struct {
	net.Listener
	pods netip.Prefix
}

// Accept implements net.Listener.
func (l *podRangeListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if from, ok := conn.RemoteAddr().(*net.TCPAddr); ok && l.pods.Contains(from.AddrPort().Addr().Unmap()) {
			return conn, nil
		}
		_ = conn.Close() // drop connections from outside the Pod range
	}
}
