package router

import (
	"net/netip"
	"slices"
	"sync/atomic"
	"time"
)

// service holds the current endpoints of a Service. Routes point to it, so that routes need not be rebuilt when its
// endpoints change.
type service struct {
	ports atomic.Pointer[[]servicePort] // nil: there is no such Service

	served atomic.Int64 // requests since countedSince

	// The remaining fields are guarded by the Router's mu.
	endpoints    []*endpoint    // of all ports, oldest first
	references   []*responseLog // what new endpoints are compared with
	countedSince time.Time
	busyUntil    time.Time
}

type servicePort struct {
	Port
	endpoints []*endpoint // in the order of Port.Endpoints
}

// set replaces the ports; nil means that the Service was deleted. Endpoints that stay keep their connections. It
// returns the endpoints that were removed.
func (s *service) set(ports []Port) (removed []*endpoint) {
	now := time.Now()
	s.updateReferences(now)
	known := map[netip.AddrPort]*endpoint{}
	for _, e := range s.endpoints {
		known[e.address] = e
	}
	updated := make([]servicePort, 0, len(ports))
	used := map[netip.AddrPort]bool{}
	for _, port := range ports {
		next := servicePort{Port: port}
		for _, address := range port.Endpoints {
			if known[address] == nil {
				e := newEndpoint(address)
				e.addedAt, e.predecessors = now, s.references
				known[address] = e
				s.endpoints = append(s.endpoints, e)
			}
			used[address] = true
			next.endpoints = append(next.endpoints, known[address])
		}
		updated = append(updated, next)
	}
	s.ports.Store(&updated)
	if ports == nil {
		s.ports.Store(nil)
	}
	for address, e := range known {
		if !used[address] {
			removed = append(removed, e)
		}
	}
	s.endpoints = slices.DeleteFunc(s.endpoints, func(e *endpoint) bool { return !used[e.address] })
	return removed
}

// updateReferences chooses the logs of the oldest endpoints that have any. The last choice outlives a time without
// endpoints, as when the only Pod is replaced.
func (s *service) updateReferences(now time.Time) {
	var logs []*responseLog
	for _, e := range s.endpoints {
		for _, log := range e.references(now) {
			if !slices.Contains(logs, log) {
				logs = append(logs, log)
			}
		}
		if len(logs) >= maxPredecessors {
			break
		}
	}
	if len(logs) > 0 {
		s.references = logs[:min(len(logs), maxPredecessors)]
	}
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
