package router

import (
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/node/responselog"
)

// service holds the current endpoints of a Service. Routes point to it, so that routes need not be rebuilt when its
// endpoints change.
type service struct {
	ports atomic.Pointer[[]servicePort] // nil: there is no such Service

	// The remaining fields are guarded by the Router's mu, apart from responses.CountServed.
	endpoints   []*endpoint // of all ports, oldest first
	terminating []*endpoint // the last resorts of all ports
	responses   responselog.Service
}

type servicePort struct {
	Port
	endpoints   []*endpoint  // those of Port.Endpoints that are not terminating
	lastResorts []*endpoint  // the others
	replacement *replacement // the last one; may be nil
}

// candidates returns the endpoints that may get a request now. A request that a program accepts just before it closes
// its port is lost, so one that is stopping gets none.
func (p *servicePort) candidates() []*endpoint {
	if len(p.lastResorts) == 0 {
		return p.endpoints
	}
	if now := time.Now(); p.replacement.isUnderWay(now) && now.Sub(p.replacement.began) < traffic.MaxStop {
		return p.endpoints
	}
	return p.lastResorts
}

// set replaces the ports; svc is nil if the Service was deleted. Endpoints that stay keep their connections. It returns
// the endpoints that it has removed.
func (s *service) set(svc *Service) (removed []*endpoint) {
	now := time.Now()
	active, terminating := newEndpointSet(s.endpoints), newEndpointSet(s.terminating)
	if svc == nil {
		s.ports.Store(nil)
	} else {
		s.ports.Store(s.nextPorts(svc, active, terminating, now))
	}
	s.endpoints = append(s.endpoints, active.added...)
	s.terminating = append(s.terminating, terminating.added...)
	removed = append(active.markRemoved(), terminating.markRemoved()...)
	isRemoved := func(e *endpoint) bool { return e.removed.Load() }
	s.endpoints = slices.DeleteFunc(s.endpoints, isRemoved)
	s.terminating = slices.DeleteFunc(s.terminating, isRemoved)

	logs := make([]*responselog.Log, len(s.endpoints))
	for i, e := range s.endpoints {
		logs[i] = e.responses
	}
	s.responses.SetEndpoints(logs, now)
	return removed
}

// nextPorts returns the ports of a Service, with endpoints from two sets.
func (s *service) nextPorts(svc *Service, active, terminating *endpointSet, now time.Time) *[]servicePort {
	ports := make([]servicePort, 0, len(svc.Ports))
	for _, port := range svc.Ports {
		next := servicePort{Port: port}
		switch {
		case svc.IsDown:
		case svc.isSuccessor:
			next.replacement = newReplacement(now)
		default:
			next.replacement = nextReplacement(s.port(port.Number, port.Name), port, now)
		}
		for _, address := range port.Endpoints {
			if slices.Contains(port.Terminating, address) {
				next.lastResorts = append(next.lastResorts, terminating.use(address))
			} else {
				next.endpoints = append(next.endpoints, active.use(address))
			}
		}
		ports = append(ports, next)
	}
	return &ports
}

// endpointSet tracks which endpoints an update keeps and adds.
type endpointSet struct {
	known map[netip.AddrPort]*endpoint
	used  map[netip.AddrPort]bool
	added []*endpoint
}

func newEndpointSet(existing []*endpoint) *endpointSet {
	set := &endpointSet{known: map[netip.AddrPort]*endpoint{}, used: map[netip.AddrPort]bool{}}
	for _, e := range existing {
		set.known[e.address] = e
	}
	return set
}

// use returns the endpoint with an address, and creates it if necessary.
func (s *endpointSet) use(address netip.AddrPort) *endpoint {
	if s.known[address] == nil {
		s.known[address] = newEndpoint(address)
		s.added = append(s.added, s.known[address])
	}
	s.used[address] = true
	return s.known[address]
}

// markRemoved marks the endpoints that were not used, and returns them.
func (s *endpointSet) markRemoved() (removed []*endpoint) {
	for address, e := range s.known {
		if !s.used[address] {
			e.removed.Store(true)
			removed = append(removed, e)
		}
	}
	return removed
}

// mayServe reports whether the Service has an endpoint, or will soon. The caller holds the Router's mu.
func (s *service) mayServe() bool {
	isReplaced := func(p servicePort) bool { return p.replacement.isUnderWay(time.Now()) }
	ports := s.ports.Load()
	return len(s.endpoints) > 0 || ports != nil && slices.ContainsFunc(*ports, isReplaced)
}

// port looks up a port by number, or by name if number is 0. It returns nil if there is none.
func (s *service) port(number int32, name string) *servicePort {
	ports := s.ports.Load()
	if ports == nil {
		return nil
	}
	i := slices.IndexFunc(*ports, func(p servicePort) bool {
		return p.Number == number || number == 0 && p.Name == name
	})
	if i < 0 {
		return nil
	}
	return &(*ports)[i]
}
