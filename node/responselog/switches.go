package responselog

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/uptime"
)

// Switch says when a Compose service last got other Pods. The times are zero if this agent has not seen that happen.
type Switch struct {
	Service   types.NamespacedName `json:"service"`
	Began     time.Time            `json:"began,omitzero"`      // when the old Pods were taken out of service
	Ended     time.Time            `json:"ended,omitzero"`      // when connections went to the new ones
	Addresses []netip.Addr         `json:"addresses,omitempty"` // of the Pods that are in service now
}

// switches follows the Pods of all Compose services. The zero value is ready to use. Safe for concurrent use.
type switches struct {
	mu       sync.Mutex
	services map[types.NamespacedName]*composeService // guarded by mu
	// noticedAt is when the node began to apply the change that apply gets next; guarded by mu.
	noticedAt time.Time
}

type composeService struct {
	Switch
	pods       map[types.UID]member
	generation []types.UID // the Pods of the last switch; the next one happens when all of them have left
	leftAt     time.Time   // since when no Pod is in service
}

type member struct {
	address        netip.Addr
	inServiceSince time.Time // zero while it starts, stands by or stops
}

func (s *switches) notice(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noticedAt = now
}

func (s *switches) apply(n *nodeproto.Network, changed nodeproto.NetworkChange, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	names := changed.Services
	if changed.Full {
		names = slices.AppendSeq(slices.Collect(maps.Keys(s.services)), maps.Keys(n.Services))
	}
	for _, name := range names {
		if !dockeropts.HasServiceNames(n.Services[name]) {
			delete(s.services, name)
			continue
		}
		if s.services == nil {
			s.services = map[types.NamespacedName]*composeService{}
		}
		if s.services[name] == nil {
			s.services[name] = &composeService{Switch: Switch{Service: name}}
		}
		s.services[name].update(n, timeOr(s.noticedAt, now), now)
	}
}

func (c *composeService) update(n *nodeproto.Network, noticedAt, now time.Time) {
	before := c.pods
	c.pods, c.Addresses = map[types.UID]member{}, nil
	var inService []types.UID
	for slice := range n.SelectedSlices(c.Service) {
		for _, e := range slice.Endpoints {
			if e.TargetRef == nil || len(e.Addresses) == 0 {
				continue
			}
			var m member
			m.address, _ = netip.ParseAddr(e.Addresses[0]) // a zero address matches no Pod
			if ptr.Deref(e.Conditions.Ready, true) && !ptr.Deref(e.Conditions.Terminating, false) {
				m.inServiceSince = timeOr(before[e.TargetRef.UID].inServiceSince, now)
				inService = append(inService, e.TargetRef.UID)
				c.Addresses = append(c.Addresses, m.address)
			}
			c.pods[e.TargetRef.UID] = m
		}
	}
	if len(inService) == 0 {
		c.leftAt = timeOr(c.leftAt, noticedAt)
		return
	}
	if !slices.ContainsFunc(c.generation, func(uid types.UID) bool { return slices.Contains(inService, uid) }) {
		if c.generation != nil {
			c.Began, c.Ended = timeOr(c.leftAt, noticedAt), now
		}
		c.generation = inService
	}
	c.leftAt = time.Time{}
}

func timeOr(t, fallback time.Time) time.Time {
	if t.IsZero() {
		return fallback
	}
	return t
}

// list returns the last Switch of each service, and the Pods that have not had the time to get their first requests.
func (s *switches) list(now time.Time) (all []Switch, untried []netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.services {
		all = append(all, c.Switch)
		for _, m := range c.pods {
			if m.inServiceSince.IsZero() || now.Sub(m.inServiceSince) < switchSkew+uptime.Minimum {
				untried = append(untried, m.address)
			}
		}
	}
	return all, untried
}
