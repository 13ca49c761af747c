// Package dns answers the DNS questions of a node's Pods. It knows the names of Services and their endpoints, as
// Kubernetes' DNS specification defines them. For all other names it asks the host's own nameservers, through a cache.
//
// It listens on one address, the node's own in the range of its Pods, and stores nothing on disk. It keeps answering
// while no server is reachable. While the agent is down, the kernel sends questions to other nodes; see Standby. Start
// at Server; table.find decides what a name means.
package dns

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mainstay-cluster/mainstay/node/link"
)

const (
	dnsPort = 53
	// retryListen is the pause between attempts to listen while another program has the port.
	retryListen = 5 * time.Second
)

// Config configures a Server.
type Config struct {
	Node       string               // this node's name
	ResolvConf string               // file with the nameservers for all other names; /etc/resolv.conf if empty
	Port       uint16               // 53 if zero
	Metrics    *prometheus.Registry // may be nil
	Log        *slog.Logger
}

// Server answers questions. Its methods are safe for concurrent use, except that calls of Apply must not overlap.
type Server struct {
	config   Config
	names    atomic.Pointer[table] // nil before the first Apply
	place    atomic.Pointer[place]
	failed   atomic.Pointer[error] // why Run cannot listen, or nil
	upstream *upstream
	metrics  *metrics
}

var errLeft = errors.New("the node's Pods have another range now")

// place is where to listen.
type place struct {
	address netip.Addr    // zero if it is not known yet
	left    chan struct{} // closed when the address changes
}

// New returns a server that answers nothing before Run and Apply.
func New(config Config) *Server {
	if config.ResolvConf == "" {
		config.ResolvConf = "/etc/resolv.conf"
	}
	if config.Port == 0 {
		config.Port = dnsPort
	}
	s := &Server{config: config, upstream: newUpstream(config.ResolvConf), metrics: newMetrics(config.Metrics)}
	s.place.Store(&place{left: make(chan struct{})})
	return s
}

// Apply replaces the names by those in n; see routing.Router. It does not disturb look-ups that are under way. If Run
// cannot listen, Apply returns that error too, since its caller reports problems.
func (s *Server) Apply(_ context.Context, n *link.Network, changed link.NetworkChange) error {
	next := newTable()
	if now := s.names.Load(); now != nil {
		next = now.fork()
	} else {
		changed.Whole = true
	}
	next.update(n, changed)
	s.names.Store(next)
	if err := s.move(n.Peers[s.config.Node].PodCIDR); err != nil {
		return err
	}
	if failed := s.failed.Load(); failed != nil {
		return *failed
	}
	return nil
}

// move makes Run listen on the first address of a range of Pods.
func (s *Server) move(podCIDR string) error {
	if podCIDR == "" {
		return nil // the node has no range yet
	}
	pods, err := netip.ParsePrefix(podCIDR)
	if err != nil {
		return fmt.Errorf("pod range of node %s: %w", s.config.Node, err)
	}
	address := pods.Masked().Addr().Next()
	old := s.place.Load()
	if address == old.address {
		return nil
	}
	s.place.Store(&place{address: address, left: make(chan struct{})})
	close(old.left)
	return nil
}

// Run serves until ctx ends, and returns nil after it has sent the last answer. It waits while the range of the node's
// Pods is unknown or another program has the port.
func (s *Server) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		at := s.place.Load()
		var retry <-chan time.Time
		if at.address.IsValid() {
			err := s.serve(ctx, at)
			if err == nil {
				continue
			}
			s.failed.Store(&err)
			retry = time.After(retryListen)
		}
		select {
		case <-ctx.Done():
		case <-at.left:
		case <-retry:
		}
	}
	return nil
}

// serve serves at one place. It returns nil when ctx has ended or there is a new place.
func (s *Server) serve(ctx context.Context, at *place) error {
	address := netip.AddrPortFrom(at.address, s.config.Port)
	l, err := listen(ctx, address)
	if err != nil {
		const advice = "if another program uses the port, configure it not to listen on this address"
		return fmt.Errorf("listen on %s: %w; %s", address, err, advice)
	}
	s.failed.Store(nil)
	s.config.Log.Info("names are answered", "address", address)
	if err := l.run(ctx, s, at.left); err != nil && !errors.Is(err, errLeft) {
		return fmt.Errorf("serve %s: %w", address, err)
	}
	return nil
}
