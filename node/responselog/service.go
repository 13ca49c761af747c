package responselog

import (
	"slices"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
)

const (
	// maxPredecessors bounds the logs that an endpoint is compared with.
	maxPredecessors = 4
	// busyFor is how long a Service is busy after it has served a page, or has failed on pages that a revert must mend.
	busyFor = time.Minute
)

// Service holds the logs of a Service's endpoints, and of their predecessors. The zero value is ready to use. Only
// MarkBusy and Entrance may be called concurrently with other methods.
type Service struct {
	hasServed atomic.Bool // a page, since the last report

	endpoints  []*endpoint // oldest first
	references []*Log      // what new endpoints are compared with
	busyUntil  time.Time

	entrance Log
	releases map[string]*release // by the name of the Compose service
}

// MarkBusy records that a page has been served.
func (s *Service) MarkBusy() { s.hasServed.Store(true) }

// SetEndpoints replaces the endpoints. Those that are new will be compared with the ones from before.
func (s *Service) SetEndpoints(logs []*Log, now time.Time) {
	added := sets.New(logs...)
	isRemoved := func(e *endpoint) bool { return !added.Has(e.log) }
	if len(logs) == len(s.endpoints) && !slices.ContainsFunc(s.endpoints, isRemoved) {
		return
	}
	s.updateReferences(now)
	s.endpoints = slices.DeleteFunc(s.endpoints, isRemoved)
	for _, e := range s.endpoints {
		added.Delete(e.log)
	}
	for _, log := range logs {
		if added.Has(log) {
			s.endpoints = append(s.endpoints, &endpoint{log: log, addedAt: now, predecessors: s.references})
		}
	}
}

// updateReferences chooses the logs of the oldest endpoints that have any. The last choice outlives a time without
// endpoints, as when the only Pod is replaced.
func (s *Service) updateReferences(now time.Time) {
	var logs []*Log
	for _, e := range s.endpoints {
		logs = lists.AppendNew(logs, e.references(now)...)
		if len(logs) >= maxPredecessors {
			break
		}
	}
	if len(logs) > 0 {
		s.references = logs[:min(len(logs), maxPredecessors)]
	}
}

// AddTo compares the responses of each endpoint with those of its predecessors, and adds the result to a report. It
// should be called at least every few seconds, because it also measures how busy the Service is.
func (s *Service) AddTo(report *responses.Report, name types.NamespacedName, now time.Time) {
	id := responses.ServiceID(name.Namespace, name.Name)
	if s.hasServed.Swap(false) {
		s.busyUntil = now.Add(busyFor)
	}
	isBusy := now.Before(s.busyUntil)
	var own responses.Report
	for _, e := range s.endpoints {
		e.addTo(&own, id, isBusy, now)
	}
	for _, r := range s.releases {
		r.addTo(&own, &s.entrance, id, now)
	}
	for _, e := range slices.Concat(own.Endpoints, own.Behind) {
		if e.Failure != nil && e.Failure.Last.Add(busyFor).After(s.busyUntil) {
			s.busyUntil = e.Failure.Last.Add(busyFor)
		}
	}
	if now.Before(s.busyUntil) {
		report.Busy = append(report.Busy, id)
	}
	report.Outages = append(report.Outages, own.Outages...)
	report.Endpoints = append(report.Endpoints, own.Endpoints...)
	report.Behind = append(report.Behind, own.Behind...)
}
