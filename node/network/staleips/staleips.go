// Package staleips keeps an address that a Compose service has resolved leading to the same service. Programs such as
// nginx look a name up only once. So when a Pod stops, each client on this node that may know its address is redirected
// to another Pod of its service. So are clients that resolve the address of a new Pod before it works. A client
// on standby is led to the Pods of its own release. The package never changes what a name resolves to. Start at
// Redirector.Apply.
package staleips

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

// forgetAfter is how long a redirect outlives its client or its service. Both are missing for a moment while a cluster
// is rebuilt.
const forgetAfter = 10 * time.Minute

// Config configures a Redirector.
type Config struct {
	Cluster string // the cluster ID
	Node    string
	// Claim keeps an address from going to another service. An agent that has just started knows only those in use.
	Claim func(address netip.Addr, service string)
}

// Redirector holds the redirects of one node. It is not safe for concurrent use.
type Redirector struct {
	config    Config
	table     kernelTable
	services  map[types.NamespacedName]*service
	redirects map[flow]*redirect // nil until those of an earlier agent have been read
	written   map[flow]netip.Addr
}

// kernelTable reads and writes the targets of flows.
type kernelTable struct {
	read  func() (map[flow]netip.Addr, error)
	write func(ctx context.Context, targets map[flow]netip.Addr) error
}

// flow is a client, and an address that it may have resolved.
type flow struct{ client, address netip.Addr }

// redirect says where the connections of a flow go.
type redirect struct {
	service      types.NamespacedName // zero until the service of an earlier agent's target is known
	target       netip.Addr           // zero until the service has another Pod that works
	unknownSince time.Time            // set while the client or the service is missing
}

// New returns a Redirector that does nothing until Apply.
func New(config Config) *Redirector {
	t := &table{name: TableName(config.Cluster)}
	return &Redirector{
		config:   config,
		table:    kernelTable{read: t.read, write: t.write},
		services: map[types.NamespacedName]*service{},
	}
}

// Apply updates the redirects; see routing.Subscriber.
func (r *Redirector) Apply(ctx context.Context, n *nodeproto.Network, changed nodeproto.NetworkChange) error {
	if r.redirects == nil {
		if err := r.adopt(); err != nil {
			return err
		}
	}
	keys := changed.Services
	if changed.Full {
		keys = slices.AppendSeq(slices.Collect(maps.Keys(n.Services)), maps.Keys(r.services))
	}
	for _, key := range keys {
		r.updateService(key, serviceOf(n, key, r.config.Node))
	}
	for key, s := range r.services { // also for clients that have just started
		for _, address := range s.misleadingAddresses() {
			r.addRedirects(key, address)
		}
	}
	targets := r.retarget(time.Now())
	isCheck := (changed.Full || !changed.Any()) && len(targets) > 0
	if !isCheck && maps.Equal(targets, r.written) {
		return nil
	}
	if err := r.table.write(ctx, targets); err != nil {
		return err
	}
	r.written = targets
	return nil
}

// adopt takes over the redirects of an earlier agent. Like their clients, they last until the node restarts.
func (r *Redirector) adopt() error {
	targets, err := r.table.read()
	if err != nil {
		return err
	}
	r.written, r.redirects = targets, map[flow]*redirect{}
	for f, target := range targets {
		r.redirects[f] = &redirect{target: target}
	}
	return nil
}

// updateService records the new state of a service, which is nil if it is gone. It adds redirects for its Pods that
// have begun to stop, and marks new ones that start beside a Pod that works.
func (r *Redirector) updateService(key types.NamespacedName, current *service) {
	before := r.services[key]
	if current == nil {
		delete(r.services, key)
		return
	}
	r.services[key] = current
	if before == nil {
		return
	}
	for address, p := range before.pods {
		if now, exists := current.pods[address]; !p.isStopping && (!exists || now.isStopping) {
			r.addRedirects(key, address)
		}
	}
	hasWorkingPod := len(current.workingPods()) > 0
	for address, p := range current.pods {
		earlier, isKnown := before.pods[address]
		p.isLate = !p.works && (earlier.isLate || !isKnown && hasWorkingPod)
		current.pods[address] = p
	}
}

// addRedirects redirects the local Pods that can resolve a service. Its own Pods must still reach each other.
func (r *Redirector) addRedirects(key types.NamespacedName, address netip.Addr) {
	server := r.services[key]
	for _, other := range r.services {
		if other.owner == server.owner || !other.sharesNetworkWith(server) {
			continue
		}
		for client, p := range other.pods {
			if f := (flow{client, address}); p.isLocal && r.redirects[f] == nil {
				r.redirects[f] = &redirect{service: key}
			}
		}
	}
}

// retarget drops the redirects that are no longer needed, and returns the targets of the others.
func (r *Redirector) retarget(now time.Time) map[flow]netip.Addr {
	if len(r.redirects) == 0 {
		return nil
	}
	holders := map[netip.Addr]types.NamespacedName{}
	for key, s := range r.services {
		for address := range s.pods {
			holders[address] = key
		}
	}
	targets := map[flow]netip.Addr{}
	for f, to := range r.redirects {
		if to.service.Name == "" {
			to.service = holders[to.target]
		}
		server, client := r.services[to.service], r.services[holders[f.client]]
		holder := r.services[holders[f.address]]
		standby := server.standbyPodsFor(client, f.client)
		isUnneeded := isInUse(f.address, holder, server)
		if len(standby) > 0 {
			isUnneeded = holder != nil && holder.owner != server.owner
		}
		if to.hasExpired(server == nil || client == nil, now) || isUnneeded {
			delete(r.redirects, f)
			continue
		}
		switch {
		case slices.Contains(standby, f.address):
			to.target = f.address // The redirect stays, for the time when that Pod is gone.
		case len(standby) > 0:
			to.target = choose(standby, f, to.target)
		case server != nil:
			to.target = server.targetFor(f, to.target)
		}
		if server != nil {
			r.config.Claim(f.address, server.owner)
		}
		if to.target.IsValid() && to.target != f.address {
			targets[f] = to.target
		}
	}
	return targets
}

// hasExpired reports whether a redirect has been without its client or its service for too long.
func (r *redirect) hasExpired(isUnknown bool, now time.Time) bool {
	switch {
	case !isUnknown:
		r.unknownSince = time.Time{}
		return false
	case r.unknownSince.IsZero():
		r.unknownSince = now
	}
	return now.Sub(r.unknownSince) >= forgetAfter
}
