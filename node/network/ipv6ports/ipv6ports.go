// Package ipv6ports opens a node's published ports to IPv6 clients, if the cluster asks for it. It decides which
// clients may reach which Pods, tells the relay in the router's process, and diverts the ports to that relay. It
// forwards nothing itself. DESIGN.md gives the reasons. Start at Edge.Apply, then portsOf.
package ipv6ports

import (
	"context"
	"errors"
	"reflect"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/network/relay"
	"github.com/mainstay-cluster/mainstay/node/network/sockets"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// listTimeout is how long a starting agent leaves the ports as they are, while the engine has not listed the Pods.
const listTimeout = 20 * time.Second

// Config configures an Edge.
type Config struct {
	Cluster string // the cluster ID
	Node    string
	// SetPorts replaces the relay's ports. It is called only if they have changed.
	SetPorts func(context.Context, []relay.Port)
}

// Edge keeps the IPv6 ports of a node up to date. SetPods may be called at any time; calls of Apply must not overlap.
type Edge struct {
	config  Config
	created time.Time
	changed wakeup.Signal

	// The fields below are used only by Apply.
	table     *table
	ports     []relay.Port // the last argument of SetPorts
	hasPorts  bool         // SetPorts has been called
	isClosed  bool         // IPv6 is off, and nothing is left of it
	listening func() ([]sockets.Socket, error)

	mu      sync.Mutex
	pods    []runtime.Pod // guarded by mu
	hasPods bool          // SetPods has been called; guarded by mu
	isOn    bool          // guarded by mu
}

// New returns an Edge that does nothing until Apply.
func New(config Config) *Edge {
	return &Edge{
		config:    config,
		created:   time.Now(),
		changed:   wakeup.New(),
		table:     newTable(config.Cluster),
		listening: sockets.ListeningAtIPv6Addresses,
	}
}

// SetPods records the Pods of this node, for their host ports. The caller must not modify them afterwards.
func (e *Edge) SetPods(pods []runtime.Pod) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.isOn && (!e.hasPods || !reflect.DeepEqual(hostPorts(e.pods, nil), hostPorts(pods, nil))) {
		e.changed.Send()
	}
	e.pods = pods
	e.hasPods = true
}

// Changed is signalled when Apply should be called because of SetPods.
func (e *Edge) Changed() <-chan struct{} { return e.changed }

// Apply opens and closes ports; see routing.Subscriber. The error says what is not served.
func (e *Edge) Apply(ctx context.Context, n *nodeproto.Network, changed nodeproto.NetworkChange) error {
	if !n.Settings.IPv6 && e.isClosed {
		return nil
	}
	e.mu.Lock()
	e.isOn = n.Settings.IPv6
	pods, hasPods := e.pods, e.hasPods
	e.mu.Unlock()
	e.isClosed = false
	if !n.Settings.IPv6 {
		return e.close(ctx)
	}
	if !hasPods && time.Since(e.created) < listTimeout {
		return nil
	}
	e.setPorts(ctx, portsOf(n, e.config.Node, pods)) // first, so that a new port has its restrictions
	err := e.table.divert(ctx, e.ports, e.restrictedPods(n))
	if !hasPods {
		err = errors.Join(err, errors.New("host ports are not served, because the engine has not listed the Pods"))
	}
	isCheck := changed.Full || !changed.Any()
	if isCheck && len(e.ports) > 0 {
		err = errors.Join(err, e.checkConflicts(n), checkBridge())
	}
	return err
}

func (e *Edge) close(ctx context.Context) error {
	err := e.table.remove()
	e.setPorts(ctx, nil)
	e.isClosed = err == nil
	return err
}

func (e *Edge) setPorts(ctx context.Context, ports []relay.Port) {
	if !e.hasPorts || !reflect.DeepEqual(ports, e.ports) {
		e.config.SetPorts(ctx, ports)
		e.ports = ports
		e.hasPorts = true
	}
}

// Cleanup closes a cluster's IPv6 ports on this host.
func Cleanup(cluster string) error { return newTable(cluster).remove() }
