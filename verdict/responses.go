package verdict

import (
	"net/http"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/internal/object/uptime"
	"github.com/mainstay-cluster/mainstay/internal/times"
)

// firstResponses is how long a rollout waits for the first responses of a ready Pod. Its Ready condition has a time in
// whole seconds, hence the extra one.
const firstResponses = uptime.Minimum + time.Second

// judgeResponses returns the facts about new Pods that fail the commit, or that it waits for. isSettled is false while
// other workloads are starting.
func (j *judge) judgeResponses(facts []Fact, isSettled bool) (relevant []Fact) {
	for _, f := range facts {
		r := f.Responses
		switch {
		case r.HasFailedCommit:
			f.State = Broken
		case r.Failure == nil:
			if !r.IsUntried && !r.WorkingSince.IsZero() && j.hasPassed(r.WorkingSince.Add(firstResponses)) {
				continue
			}
		case j.isObserved() && r.Neighbors.LastStart.After(j.ConvergedAt):
			continue // it may have kept a dead connection to a workload that has restarted
		case !isSettled || r.Neighbors.AreUnready:
		case !keepsFailing(r):
			if j.hasPassed(quietAt(r)) {
				continue
			}
		case r.Failure.Status == http.StatusServiceUnavailable:
			continue // it is no warm-up, so it may be a maintenance page
		case j.hasPassed(r.Neighbors.OpeningUntil):
			f.State = Broken
		}
		j.verdict.Unproven = append(j.verdict.Unproven, f)
		if !r.WorkingSince.IsZero() || r.HasFailedCommit { // until then, its rollout says more
			relevant = append(relevant, f)
		}
	}
	return relevant
}

// withFailures returns the facts about Pods that have failed on a request.
func withFailures(facts []Fact) []Fact {
	return slices.DeleteFunc(slices.Clone(facts), func(f Fact) bool { return f.Responses.Failure == nil })
}

// keepsFailing reports whether requests have failed for some time after everything had started.
func keepsFailing(r *Responses) bool {
	since := times.Later(r.Failure.Since, times.Later(r.WorkingSince, r.Neighbors.LastStart))
	return r.Failure.Repeated && r.Failure.Last.Sub(since) >= responses.Patience
}

// quietAt returns when failures count as over if no other one follows.
func quietAt(r *Responses) time.Time {
	return times.Later(r.Failure.Last, r.Neighbors.LastStart).Add(r.Failure.Precision() + responses.Quiet)
}
