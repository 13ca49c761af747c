package kindrules

import (
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// WithoutEarlierRuns marks the requests for manual runs that a new CronJob must not repeat. The record of its runs is
// lost in a rebuild, or when it is deleted and restored. So only requests made after the previous activation count.
func WithoutEarlierRuns(r state.Reader, cron *batchv1.CronJob, now time.Time) *batchv1.CronJob {
	requests := object.PendingRunRequests(cron)
	if len(requests) == 0 {
		return cron
	}
	since := lastActivation(r)
	if since.IsZero() {
		since = now.Add(object.RunRequestSkew)
	}
	for _, request := range requests {
		if !request.After(since) {
			cron = object.WithRunHandled(cron, request)
		}
	}
	return cron
}

// lastActivation returns when the cluster last activated a commit, or the zero time.
func lastActivation(r state.Reader) (last time.Time) {
	for revision := range state.List[*object.Revision](r, "") {
		if at := revision.Status.ActivatedAt; at != nil && at.After(last) {
			last = at.Time
		}
	}
	return last
}
