package responselog

import (
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object/responses"
)

// switchSkew is how far nodes may disagree on the times of a Switch. Either release may have responded to a request
// during the Switch, or within that time of it.
const switchSkew = time.Second

// release stands for the Pods of a Compose service, as the visitors of another Service of the project see them. It is
// judged like an endpoint whose log begins at its Switch, and whose predecessor's log ends there.
type release struct {
	endpoint
	Switch
	workedUntil time.Time // the Switch of the first release in a row that has failed, or has served nothing
}

// Entrance returns the log of all requests to the Service. It outlasts the endpoints. Only a router fills it.
func (s *Service) Entrance() *Log { return &s.entrance }

// SetSwitches tells a Service with an Entrance about the services of its project. Which of them lie behind it, only
// servers know.
func (s *Service) SetSwitches(project []Switch, now time.Time) {
	if s.releases == nil {
		s.releases = map[string]*release{}
	}
	for _, r := range s.releases {
		r.Addresses = nil
	}
	for _, next := range project {
		r := s.releases[next.Service.Name]
		if !next.Began.IsZero() && (r == nil || !r.Began.Equal(next.Began)) {
			r = s.successorOf(r, next, now)
			s.releases[next.Service.Name] = r
		}
		if r != nil {
			r.Addresses = next.Addresses
		}
		for _, e := range s.endpoints {
			if next.Ended.After(e.switchedAt) {
				e.switchedAt = next.Ended
			}
		}
	}
}

// successorOf returns the release that follows another, which may be nil. A revert or a fix must mend the pages that
// the other one has broken.
func (s *Service) successorOf(last *release, next Switch, now time.Time) *release {
	r := &release{endpoint: endpoint{addedAt: next.Ended}, Switch: next, workedUntil: next.Began}
	if last != nil {
		last.read(&s.entrance)
		if since := last.log.summary(now); since.pages+since.assets == 0 || last.findRegression(&since, now) != nil {
			r.workedUntil = last.workedUntil
		}
	}
	return r
}

// read splits the log of an entrance into the release's own, and that of its predecessor.
func (r *release) read(entrance *Log) {
	own, predecessor := &Log{}, &Log{}
	entrance.mu.Lock()
	defer entrance.mu.Unlock()
	for key, record := range entrance.urls {
		since, before := *record, *record
		since.served = 0
		if record.servedAt.After(r.Ended.Add(switchSkew)) {
			since.served = 1
		}
		if record.run.last.Before(r.Ended.Add(switchSkew)) {
			since.run = failureRun{}
		}
		if record.run.since.After(r.workedUntil.Add(-switchSkew)) {
			before.run = failureRun{}
		}
		own.add(key, &since)
		predecessor.add(key, &before)
	}
	r.log, r.predecessors = own, []*Log{predecessor}
}

// addTo adds what an entrance has seen of the release to a report.
func (r *release) addTo(report *responses.Report, entrance *Log, service string, now time.Time) {
	if len(r.Addresses) == 0 {
		return
	}
	r.read(entrance)
	var own responses.Report
	r.endpoint.addTo(&own, service, true, now)
	for _, e := range own.Endpoints {
		for _, e.Address = range r.Addresses {
			report.Behind = append(report.Behind, e)
		}
	}
}
