// Package hold makes new TCP connections wait while the last Pod of a Service is being replaced. It drops their first
// packet, which the client's kernel repeats. Servers decide what is being replaced: see traffic.Replacement. Each node
// holds the clients that enter the cluster there, and never its own probes or routers. Start at Holder.Apply.
package hold

import (
	"context"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/node/network/nft"
	"github.com/mainstay-cluster/mainstay/node/network/sockets"
)

// Holder holds the connections of one node. It is not safe for concurrent use.
type Holder struct {
	node      string
	write     func(context.Context, destinations) error
	listening func() ([]sockets.Socket, error)

	replacements map[types.NamespacedName]traffic.Replacement
	written      destinations
	writtenAt    time.Time
}

// New returns a Holder that does nothing until Apply.
func New(cluster, node string) *Holder {
	t := &table{name: TableName(cluster)}
	return &Holder{
		node:         node,
		write:        t.write,
		listening:    sockets.Listening,
		replacements: map[types.NamespacedName]traffic.Replacement{},
	}
}

// Apply updates what is held; see routing.Subscriber. It must be called more often than a lease lasts.
func (h *Holder) Apply(ctx context.Context, n *nodeproto.Network, changed nodeproto.NetworkChange) error {
	h.update(n, changed)
	wanted, err := h.destinations(n)
	if err != nil {
		return err
	}
	isDue := !wanted.isEmpty() && time.Since(h.writtenAt) >= renewAfter
	if !changed.Full && !isDue && reflect.DeepEqual(wanted, h.written) {
		return nil
	}
	if err := h.write(ctx, wanted); err != nil {
		return err
	}
	h.written, h.writtenAt = wanted, time.Now()
	return nil
}

// InThisNamespace holds the connections to some ports of an address, in the network namespace of the calling thread.
// It replaces the last call's ports, and must be repeated more often than a lease lasts.
func InThisNamespace(ctx context.Context, address netip.Addr, ports []int32) error {
	d := newDestinations()
	for _, port := range ports {
		d.frontends[netip.AddrPortFrom(address, uint16(port))] = true
	}
	t := &table{name: "mainstay-" + nft.HoldsPurpose}
	return t.write(ctx, d)
}

func (h *Holder) update(n *nodeproto.Network, changed nodeproto.NetworkChange) {
	keys := changed.Services
	if changed.Full {
		clear(h.replacements)
		keys = slices.Collect(maps.Keys(n.Services))
	}
	for _, key := range keys {
		delete(h.replacements, key)
		r := n.ReplacementOf(key)
		if len(r.HeldPorts()) > 0 && n.Services[key] != nil {
			h.replacements[key] = r
		}
	}
}

func (h *Holder) destinations(n *nodeproto.Network) (destinations, error) {
	if len(h.replacements) == 0 {
		return destinations{}, nil
	}
	listening, err := h.listening()
	if err != nil {
		return destinations{}, err
	}
	d := newDestinations()
	d.clients, _ = netip.ParsePrefix(n.Peers[h.node].PodCIDR) // a node without a range has no Pods
	for key, r := range h.replacements {
		for _, p := range r.HeldPorts() {
			switch p.Node {
			case "":
				d.addPods(podAddresses(n, key, r), p.Number)
				d.addService(n.Services[key], p.Number, listening)
			case h.node:
				d.addHostPort(p)
			}
		}
	}
	d.addBalancers(n)
	return d, nil
}
