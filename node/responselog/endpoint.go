package responselog

import (
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object/responses"
)

// reportFor is how long an endpoint that works is reported after it was added, or has last failed.
const reportFor = 10 * time.Minute

// endpoint is a Pod that serves a Service.
type endpoint struct {
	log          *Log
	addedAt      time.Time
	predecessors []*Log // of the endpoints that the Service had before
	// hasPassed means that it has served enough pages. Later errors may have any cause, so they are only an outage.
	hasPassed bool
	// switchedAt is the end of the project's last Switch. Earlier errors may have come from a Pod that is gone.
	switchedAt time.Time

	regression, outage *responses.Failure // as they were last reported
	failedAt           time.Time          // when either was last reported
}

// references returns the logs that the successors of an endpoint are compared with. One that has served nothing, or
// that fails, passes on those of its own predecessors.
func (e *endpoint) references(now time.Time) []*Log {
	s := e.log.summary(now)
	if s.total.served == 0 || e.findRegression(&s, now) != nil {
		return e.predecessors
	}
	return []*Log{e.log}
}

func (e *endpoint) findRegression(s *summary, now time.Time) *responses.Failure {
	if e.hasPassed {
		return nil
	}
	f := s.regression(e.predecessors, now)
	if f == nil {
		e.hasPassed = s.pages >= enough
		return nil
	}
	f.Since = f.Last
	if before := e.regression; before != nil {
		hasPaused := f.Last.Sub(before.Last) >= responses.Patience
		if !hasPaused || before.Duration() >= responses.Patience {
			f.Since = before.Since
		}
	}
	return f
}

// addTo adds what there is to say about an endpoint to a report.
func (e *endpoint) addTo(report *responses.Report, service string, isBusy bool, now time.Time) {
	s := e.log.summary(now)
	e.regression = withFewChanges(e.findRegression(&s, now), e.regression)
	outage := s.outage(e.predecessors)
	if outage != nil && outage.Last.Before(e.switchedAt.Add(switchSkew)) {
		outage = nil
	}
	e.outage = withFewChanges(outage, e.outage)
	entry := responses.Endpoint{Service: service, Address: e.log.address, Failure: e.regression}
	isFailing := e.regression != nil || e.outage != nil
	if isFailing {
		e.failedAt = now
	}

	isNew := len(e.predecessors) > 0 && now.Sub(e.addedAt) < reportFor
	isProven := isNew && isBusy && s.answers >= enough
	hasRecovered := !isFailing && now.Sub(e.failedAt) < reportFor
	if e.regression != nil || isProven || hasRecovered {
		report.Endpoints = append(report.Endpoints, entry)
	}
	if e.outage != nil {
		entry.Failure = e.outage
		report.Outages = append(report.Outages, entry)
	}
}

// withFewChanges returns the failure that was reported before, unless that is outdated. Either may be nil.
func withFewChanges(f, before *responses.Failure) *responses.Failure {
	if f == nil || before == nil {
		return f
	}
	isSameRun := f.Since.Equal(before.Since) && f.Repeated == before.Repeated
	if isSameRun && f.Last.Sub(before.Last) < before.Precision() {
		return before
	}
	return f
}
