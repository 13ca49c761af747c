package staleips

import (
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// service is a Compose service.
type service struct {
	project  string // its namespace
	owner    string // namespace/name of the service that owns the Pods; several services may share them
	networks []string
	pods     map[netip.Addr]pod
	replaced []netip.Addr // see traffic.Replacement.Addresses
}

type pod struct {
	isLocal    bool
	isStopping bool
	isStandby  bool // see traffic.StandbyAnnotation; it also counts as stopping
	works      bool
	isLate     bool // it started beside a Pod that worked, and has not worked yet
}

// serviceOf returns nil unless a Service gives names to a Compose service. It omits Pods on the host's network.
func serviceOf(n *nodeproto.Network, key types.NamespacedName, node string) *service {
	svc := n.Services[key]
	if !dockeropts.HasServiceNames(svc) {
		return nil
	}
	s := &service{pods: map[netip.Addr]pod{}, replaced: n.ReplacementOf(key).Addresses}
	s.project = key.Namespace
	s.owner = key.Namespace + "/" + svc.Spec.Selector[object.ComposeServiceLabel]
	names, _ := dockeropts.ServiceNamesOf(svc) // servers have validated them
	for _, on := range names.Networks {
		s.networks = append(s.networks, on.Network)
	}
	podRange, _ := netip.ParsePrefix(n.Ranges.Pods) // a zero range contains nothing
	for slice := range n.SelectedSlices(key) {
		starting, standby := traffic.StartingAddresses(slice), traffic.StandbyAddresses(slice)
		for _, e := range slice.Endpoints {
			address := firstAddress(e.Addresses)
			if !podRange.Contains(address) {
				continue
			}
			p := pod{isLocal: ptr.Deref(e.NodeName, "") == node, isStopping: ptr.Deref(e.Conditions.Terminating, false)}
			p.works = ptr.Deref(e.Conditions.Ready, true) && !p.isStopping && !slices.Contains(starting, e.Addresses[0])
			p.isStandby = slices.Contains(standby, e.Addresses[0])
			s.pods[address] = p
		}
	}
	return s
}

func firstAddress(texts []string) (address netip.Addr) {
	if len(texts) > 0 {
		address, _ = netip.ParseAddr(texts[0])
	}
	return address
}

func (s *service) sharesNetworkWith(other *service) bool {
	return slices.ContainsFunc(s.networks, func(name string) bool { return slices.Contains(other.networks, name) })
}

// isInUse reports whether an address of a service must lead to the Pod that has it now: that Pod works, it is the best
// that is left, or it belongs to another service. holder is the service of that Pod. Either service may be nil.
func isInUse(address netip.Addr, holder, former *service) bool {
	if holder == nil {
		return false
	}
	p := holder.pods[address]
	isBestLeft := !p.isStopping && len(holder.workingPods()) == 0
	return p.works || isBestLeft || former != nil && holder.owner != former.owner
}

// targetFor returns the Pod for a flow. As in Docker, an unhealthy Pod is better than none.
func (s *service) targetFor(f flow, current netip.Addr) netip.Addr {
	best := s.workingPods()
	if len(best) == 0 {
		best = s.podsThat(func(p pod) bool { return !p.isStopping })
	}
	return choose(best, f, current)
}

// choose returns one of some Pods for a flow: the current one, if that is among them or there are none. Each former
// address gets another Pod if possible, because a client may spread its requests over them.
func choose(pods []netip.Addr, f flow, current netip.Addr) netip.Addr {
	if len(pods) == 0 || slices.Contains(pods, current) {
		return current
	}
	slices.SortFunc(pods, netip.Addr.Compare)
	return pods[int(f.address.As4()[3])%len(pods)]
}

// standbyPodsFor returns the Pods on standby if a Pod of a client belongs to the same release. Either service may be
// nil.
func (s *service) standbyPodsFor(client *service, address netip.Addr) []netip.Addr {
	if s == nil || client == nil || s.project != client.project || !client.pods[address].isStandby {
		return nil
	}
	return s.podsThat(func(p pod) bool { return p.isStandby })
}

func (s *service) workingPods() []netip.Addr { return s.podsThat(func(p pod) bool { return p.works }) }

// misleadingAddresses returns the addresses that a name resolves to, although they should get no connections.
// While two releases run, each address is wrong for the clients of one.
func (s *service) misleadingAddresses() []netip.Addr {
	hasTwoReleases := len(s.podsThat(func(p pod) bool { return p.isStandby })) > 0
	return append(s.podsThat(func(p pod) bool { return p.isLate || hasTwoReleases }), s.replaced...)
}

func (s *service) podsThat(matches func(pod) bool) (addresses []netip.Addr) {
	for address, p := range s.pods {
		if matches(p) {
			addresses = append(addresses, address)
		}
	}
	return addresses
}
