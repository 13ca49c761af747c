// Package ambassador connects the Pods of a Compose service to a network of Docker. An ambassador is a container on
// that network, which has the service's names and passes packets to and from its Pods. This package says which
// ambassadors are wanted, and programs their network namespaces. It never talks to the engine, and changes nothing in
// the host's namespace. DESIGN.md gives the reasons. Start at Wanted and Namespace.
package ambassador

import (
	"net/netip"
	"slices"

	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/dockerjoin"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// Key identifies an ambassador.
type Key struct {
	Namespace string `json:"namespace"`
	Service   string `json:"service"` // the one that owns the Pods, as their label has it
	Network   string `json:"network"`
}

// Spec is what a service asks of a network.
type Spec struct {
	dockerjoin.Join
	Joins   bool   // false if the network is only one of the cluster
	Project string // as Compose writes it

	RunsElsewhere     bool         // it has a Pod on another node
	Working, Stopping []netip.Addr // of its Pods on this node
	Held              []int32      // the ports at which new connections wait for a successor
}

// Wanted returns a Spec for each network of each Compose service.
func Wanted(n *nodeproto.Network, node string) map[Key]Spec {
	specs := map[Key]Spec{}
	for service, svc := range n.Services {
		owner := dockerjoin.Owner(svc)
		if owner == "" {
			continue
		}
		names, _ := dockeropts.ServiceNamesOf(svc) // servers have validated both
		external, _ := dockeropts.ExternalNetworksRecord.Get(svc)
		for _, on := range names.Networks {
			key := Key{svc.Namespace, owner, on.Network}
			spec := specs[key]
			if settings, joins := external[on.Network]; joins {
				spec.Joins, spec.Project = true, svc.Spec.Selector[object.ComposeProjectLabel]
				spec.Add(svc, on, settings)
				spec.addPods(n.EndpointSlicesOf(service), node)
				spec.addHeld(n.ReplacementOf(service))
			}
			specs[key] = spec
		}
	}
	return specs
}

func (s *Spec) addPods(all []*discoveryv1.EndpointSlice, node string) {
	for _, slice := range all {
		starting := traffic.StartingAddresses(slice)
		for _, e := range slice.Endpoints {
			if slice.Labels[nodeproto.DeclaredSliceLabel] != "" || len(e.Addresses) == 0 {
				continue
			}
			address, _ := netip.ParseAddr(e.Addresses[0]) // a zero address is that of no Pod
			switch {
			case ptr.Deref(e.NodeName, "") != node:
				s.RunsElsewhere = true
			case ptr.Deref(e.Conditions.Terminating, false):
				s.Stopping = withAddress(s.Stopping, address)
			case ptr.Deref(e.Conditions.Ready, true) && !slices.Contains(starting, e.Addresses[0]):
				s.Working = withAddress(s.Working, address)
			}
		}
	}
}

func (s *Spec) addHeld(r traffic.Replacement) {
	for _, p := range r.HeldPorts() {
		if p.Node == "" {
			s.Held = append(s.Held, p.Number)
		}
	}
}

func withAddress(sorted []netip.Addr, address netip.Addr) []netip.Addr {
	if i, found := slices.BinarySearchFunc(sorted, address, netip.Addr.Compare); !found {
		return slices.Insert(sorted, i, address)
	}
	return sorted
}

// Targets chooses the Pods that get new connections. As in Docker, even an unhealthy one is better than none.
func (s *Spec) Targets(linked []netip.Addr) []netip.Addr {
	isNotWorking := func(pod netip.Addr) bool { return !slices.Contains(s.Working, pod) }
	isStopping := func(pod netip.Addr) bool { return slices.Contains(s.Stopping, pod) }
	for _, isWorse := range []func(netip.Addr) bool{isNotWorking, isStopping} {
		if best := slices.DeleteFunc(slices.Clone(linked), isWorse); len(best) > 0 {
			return best
		}
	}
	return linked
}

// Situation is what a node knows about one ambassador.
type Situation struct {
	Spec          *Spec // nil if the service is gone, or has left the network
	NetworkExists bool
	HasPods       bool // the service has a sandbox on this node
	ComposeRuns   bool // Compose has a container of the service on the network

	IsRunning bool // the ambassador runs, and is on the network
	IsCurrent bool // it has the names and the static address of Spec
	HasLinks  bool
}

// Action is what to do about an ambassador.
type Action int

// The actions.
const (
	Remove  Action = iota // if it exists
	Keep                  // and link the service's Pods, unless Spec is nil
	Replace               // or create
)

// Decide returns the action for a situation.
func Decide(s Situation) Action {
	switch {
	case !s.NetworkExists:
		return Remove
	case s.Spec == nil && s.IsRunning && s.HasLinks: // the old Pods may need the network until they have stopped
		return Keep
	case s.Spec == nil || !s.Spec.Joins:
		return Remove
	case s.HasPods && s.IsRunning && s.IsCurrent:
		return Keep
	case s.HasPods:
		return Replace
	case s.IsRunning && !s.ComposeRuns && !s.Spec.RunsElsewhere: // it holds the address for the next Pod
		return Keep
	}
	return Remove
}
