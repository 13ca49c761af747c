package responselog

import (
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object/responses"
)

// enough is how many failures are more than an accident, and how many successes more than luck.
const enough = 3

// regression applies the one rule by which responses fail a commit. A page is broken if the endpoint has only failed on
// it, and its predecessors served it. The endpoint fails while it has more broken pages than it has served.
//
// It counts pages and not requests, so that no visitor outweighs the others. Assets that it has served count only if
// nothing but assets is broken. The result has no Since.
func (s *summary) regression(predecessors []*Log, now time.Time) *responses.Failure {
	var broken, hanging []failureRun
	served := s.pages + s.assets
	for key, r := range s.troubled {
		if !r.isPage || r.served > 0 {
			continue
		}
		wasServed, wasSlow := historyOf(key, predecessors)
		mayBeLongPoll := wasSlow && r.run.status == TimedOut.status
		if !wasServed || mayBeLongPoll {
			continue
		}
		if !r.isAsset {
			served = s.pages
		}
		if r.run.failures > 0 {
			broken = append(broken, r.run)
		} else {
			last := slices.MinFunc([]time.Time{r.askedAt.Add(hangAfter), now}, time.Time.Compare)
			hanging = append(hanging, failureRun{last: last})
		}
	}
	failures := 0
	for _, run := range broken {
		failures += run.failures
	}
	if len(broken) <= served { // requests that still wait may succeed, so they only make a rollout wait
		broken, failures = append(broken, hanging...), 0
	}
	if len(broken) <= served {
		return nil
	}
	// Only those pages count as recent that make the majority. So old errors add no weight to one new accident.
	slices.SortFunc(broken, func(a, b failureRun) int { return b.last.Compare(a.last) })
	deciding := broken[served]
	return &responses.Failure{
		Status:      deciding.status,
		Last:        deciding.last,
		Repeated:    failures >= enough,
		NeverServed: true,
	}
}

// historyOf reports whether a URL worked to the end on the predecessors of an endpoint, and whether it ever took long.
func historyOf(key uint64, predecessors []*Log) (wasServed, wasSlow bool) {
	for _, predecessor := range predecessors {
		r := predecessor.recordOf(key)
		wasCutOff := r.run.status == ConnectionLost.status && r.run.failures < enough // by the Pod's stop
		if r.run.failures > 0 && !wasCutOff {
			return false, false
		}
		wasServed = wasServed || r.served > 0
		wasSlow = wasSlow || r.slowest >= minAbandoned
	}
	return wasServed, wasSlow
}

// outage returns the failures that are worth an alert, or nil: those of any URL that has worked before, and all if the
// endpoint has never served anything. A URL counts until other requests have gone on without it for a while.
func (s *summary) outage(predecessors []*Log) (f *responses.Failure) {
	var runs []failureRun
	if s.total.served == 0 {
		runs = append(runs, s.total.run)
	}
	for key, r := range s.troubled {
		hasServed := func(l *Log) bool { return l.recordOf(key).served > 0 }
		isRecent := s.total.askedAt.Sub(r.run.last) < responses.Patience
		if isRecent && (r.served > 0 || slices.ContainsFunc(predecessors, hasServed)) {
			runs = append(runs, r.run)
		}
	}
	runs = slices.DeleteFunc(runs, func(run failureRun) bool { return run.failures < enough })
	if len(runs) == 0 {
		return nil
	}
	oldest := slices.MinFunc(runs, func(a, b failureRun) int { return a.since.Compare(b.since) })
	newest := slices.MaxFunc(runs, func(a, b failureRun) int { return a.last.Compare(b.last) })
	return &responses.Failure{Status: newest.status, Since: oldest.since, Last: newest.last, Repeated: true}
}
