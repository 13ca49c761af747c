// Package proxy routes connections to Services. It turns Services and EndpointSlices into elements of nftables maps in
// its own table: look-ups stay fast with many Services, and a change is a few elements. It also ends connections to
// endpoints that are gone. It programs only its own node, watches nothing, and touches no table or connection of
// others. DESIGN.md explains the maps. Start at Proxy.Apply, then routesOf.
package proxy

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/knftables"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/nft"
	"github.com/mainstay-cluster/mainstay/node/sockets"
)

// Config configures a Proxy.
type Config struct {
	Cluster string       // the cluster's id; it is part of the table's name, so that two clusters can share a host
	Node    string       // this node's name in EndpointSlices
	Pods    netip.Prefix // the range of all nodes' Pods, which keep their address on the way to a Service
	// Services is the range of cluster addresses, zero if unknown. Without it, connections to unused addresses are not
	// refused, and the node's own processes need a default route to reach Services.
	Services netip.Prefix
	// Bridge is the device with the address of the Pods' gateway. The node's own processes reach Services through it,
	// so that they use an address that Pods of other nodes can answer. If empty, the host's routes decide.
	Bridge string
	Log    *slog.Logger

	blind bool // see lacksSocketMatch
}

// Proxy routes one cluster's Services on this node. It is not safe for concurrent use.
type Proxy struct {
	config Config

	// connect gives access to a table, which need not exist yet.
	connect func(table string) (knftables.Interface, kernel, error)
	// hasRules reports whether a table exists and has rules.
	hasRules func(table string) (bool, error)

	// end removes the connections for which doomed returns true from the kernel's table.
	end func(doomed func(flow) bool) (int, error)
	// route makes the route to Services for the node's own processes.
	route func() error
	// listening returns the sockets on which programs of this node listen. addresses returns the node's addresses,
	// except loopback.
	listening func() ([]sockets.Socket, error)
	addresses func() ([]netip.Addr, error)

	name  string // of the table in use; empty until the first Apply
	nft   knftables.Interface
	table kernel

	// programmed is what the table holds. It is nil if that is unknown; everything is then programmed again.
	programmed *ledger

	read time.Time     // when the elements were last read
	cost time.Duration // how long that took
}

// kernel holds the operations on a table for which the program nft is too slow.
type kernel struct {
	// rules identifies the rules of the table: it changes when anybody changes them.
	rules func() (string, error)
	// elements returns the digest of a map's or set's elements, and list the elements themselves.
	elements func(set string) (nft.Digest, error)
	list     func(set string) ([]element, error)
	// change removes elements and adds others in one transaction.
	change func(gone, added []element) error
}

// ledger records what was programmed and for which Services.
type ledger struct {
	inputs   map[types.NamespacedName]input
	owners   map[frontend]types.NamespacedName
	waiting  map[types.NamespacedName]bool // Services that want a frontend that another Service owns
	common   map[element]int               // how many Services want each common element; see isCommon
	shared   map[string]bool               // the shared chains that exist
	elements map[string]nft.Digest         // by map or set
	rules    string                        // the table's rules, as kernel.rules identifies them
	yielding map[frontend]bool             // ports on which other users take precedence; see route.yields
	spared   []element                     // the content of setInUse
}

// input is what a Service's routes are computed from.
type input struct {
	service *corev1.Service
	slices  []*discoveryv1.EndpointSlice
}

// New returns a Proxy. It does nothing until Apply.
func New(config Config) *Proxy {
	p := &Proxy{
		config:    config,
		hasRules:  nft.HasRules,
		end:       endFlows,
		route:     func() error { return routeServices(config.Services, config.Bridge) },
		listening: sockets.Listening,
		addresses: ownAddresses,
	}
	p.connect = p.toKernel
	return p
}

func (p *Proxy) toKernel(table string) (knftables.Interface, kernel, error) {
	program, err := knftables.New(knftables.IPv4Family, table, knftables.UseNetlink)
	if err != nil {
		return nil, kernel{}, fmt.Errorf("nftables (Debian package nftables): %w", err)
	}
	return program, kernel{
		rules:    func() (string, error) { return nft.Rules(table) },
		elements: func(set string) (nft.Digest, error) { return nft.Elements(table, set) },
		list:     func(set string) ([]element, error) { return nft.List(table, set) },
		change:   func(gone, added []element) error { return nft.Change(table, gone, added) },
	}, nil
}

// TableName returns the name of a cluster's nftables table for Services.
func TableName(cluster string) string {
	sum := sha256.Sum256([]byte(cluster))
	return "ms-" + hex.EncodeToString(sum[:])[:8] + "-services"
}

// Apply brings the table in line with n. c is what has changed since the last call. After an error, the next change
// must be Whole; what is known to be in place is not programmed again.
func (p *Proxy) Apply(ctx context.Context, n *link.Network, c link.NetworkChange) error {
	err := p.apply(ctx, n, c)
	if err == nil {
		err = p.updateInUse()
	}
	if err != nil {
		return fmt.Errorf("route Services: %w", err)
	}
	return nil
}

func (p *Proxy) apply(ctx context.Context, n *link.Network, c link.NetworkChange) error {
	if p.programmed == nil || c.Whole || !c.Any() {
		intact, err := p.verify()
		switch {
		case err != nil:
			return err
		case !intact:
			return p.replace(ctx, n)
		}
	}
	switch {
	case c.Whole:
		if err := p.update(ctx, n, p.everyName(n)); err != nil {
			return err
		}
		return p.sweep(p.verdictsOnAll(n))
	case len(c.Services) > 0:
		return p.update(ctx, n, slices.Clone(c.Services))
	}
	return nil
}

// verify reports whether the table is as it was programmed. If so, it also restores a missing route.
func (p *Proxy) verify() (intact bool, err error) {
	if p.programmed == nil {
		return false, nil
	}
	rules, err := p.table.rules()
	if err != nil {
		return false, err
	}
	complete, err := p.complete()
	if err != nil {
		return false, err
	}
	if rules != p.programmed.rules || !complete {
		p.config.Log.Warn("the table of Services was changed by somebody else: programming it again", "table", p.name)
		return false, nil
	}
	return true, p.route()
}

// readShare bounds the cost of reading very many elements: the pause before the next read is readShare times the
// duration of the last one.
const readShare = 100

// complete reports whether every map and set still has exactly the elements that were programmed.
func (p *Proxy) complete() (bool, error) {
	if time.Since(p.read) < readShare*p.cost {
		return true, nil
	}
	start := time.Now()
	defer func() {
		p.read = time.Now()
		p.cost = time.Since(start)
	}()
	for _, set := range checkedSets() {
		found, err := p.table.elements(set)
		if err != nil || found != p.programmed.elements[set] {
			return false, err
		}
	}
	return true, nil
}

// replace programs all of n into a table of unknown content.
func (p *Proxy) replace(ctx context.Context, n *link.Network) error {
	start := time.Now()
	p.programmed = nil
	if err := p.open(ctx); err != nil {
		return err
	}
	l := newLedger()
	_, wanted := l.record(inputsOf(n, namesIn(n)), p.config.Node)
	_, all := l.count(wants{}, wantsOf(wanted))
	if err := p.write(ctx, all); err != nil {
		if err := p.rebuild(ctx, all, err); err != nil {
			return err
		}
	}
	if err := p.removeSpare(ctx); err != nil {
		return err
	}
	l.tally(nil, all.elements)
	l.share(all.chains)
	rules, err := p.table.rules()
	if err != nil {
		return err
	}
	l.rules = rules
	p.programmed = l
	p.config.Log.Info("Services programmed", "services", len(n.Services), "took", time.Since(start))
	return errors.Join(p.route(), p.sweep(verdictsOn(nil, wanted, p.config.Services)))
}

// update programs the changed Services. After an error, the content of the table is unknown.
func (p *Proxy) update(ctx context.Context, n *link.Network, changed []types.NamespacedName) error {
	l := p.programmed
	p.programmed = nil
	for name := range l.waiting {
		changed = append(changed, name)
	}
	slices.SortFunc(changed, compareNames)
	old, wanted := l.record(inputsOf(n, slices.Compact(changed)), p.config.Node)
	before, after := l.count(wantsOf(old), wantsOf(wanted))
	if err := p.change(ctx, l, before, after); err != nil {
		return err
	}
	p.programmed = l
	if !mayEnd(old, wanted) {
		return nil
	}
	return p.sweep(verdictsOn(old, wanted, netip.Prefix{}))
}

// everyName returns the names of the Services in n and of those that are programmed.
func (p *Proxy) everyName(n *link.Network) []types.NamespacedName {
	names := namesIn(n)
	for name := range p.programmed.inputs {
		if n.Services[name] == nil {
			names = append(names, name)
		}
	}
	return names
}

func (p *Proxy) verdictsOnAll(n *link.Network) verdicts {
	var all []route
	for _, s := range inputsOf(n, namesIn(n)) {
		all = append(all, routesOf(s.service, s.slices, p.config.Node)...)
	}
	return verdictsOn(nil, all, p.config.Services)
}
