package responselog

import (
	"cmp"
	"net/netip"
	"slices"
	"time"
)

const (
	// manyFailures is how many requests must fail before that is more than an accident.
	manyFailures = 3
	// forgetAccidentsAfter is how long an accident is remembered, or a run whose last request has succeeded.
	forgetAccidentsAfter = 10 * time.Second
	// hangPerFailure is how long a request must hang to count as one more failure.
	hangPerFailure = 10 * time.Second

	// maxLead bounds how many successes it takes to end a run.
	maxLead = 40
	// manyRelapses is how often a URL must fail again after a success before its failures are intermittent.
	manyRelapses = 10
)

// weights say what a failure adds to the lead of a run, and what a success takes from it.
type weights struct{ failure, success int }

var (
	twoThirdsFail = weights{failure: 1, success: 2}
	oneThirdFails = weights{failure: 2, success: 1}
)

// failureRun is a time in which a certain share of the requests for a URL have failed.
type failureRun struct {
	count       int
	lead        int  // the failures that successes have not made up for
	relapses    int  // the failures that followed a success
	hasPaused   bool // the last request has succeeded
	since, last time.Time
	status      int          // of the last failure
	clients     []netip.Addr // at most manyFailures
}

func (r *urlRecord) addFailure(a Attempt, status int, now time.Time) {
	r.dropEndedRuns(now)
	r.failed++
	r.run = r.run.withFailure(twoThirdsFail, a, status, now)
	r.intermittent = r.intermittent.withFailure(oneThirdFails, a, status, now)
}

func (r *urlRecord) addSuccess(client netip.Addr) {
	r.run = r.run.withSuccess(twoThirdsFail, client)
	r.intermittent = r.intermittent.withSuccess(oneThirdFails, client)
}

// withFailure starts a run if run is nil.
func (run *failureRun) withFailure(w weights, a Attempt, status int, now time.Time) *failureRun {
	if run == nil {
		run = &failureRun{since: a.Start}
	}
	if run.hasPaused {
		run.relapses++
	}
	run.count++
	run.lead = min(run.lead+w.failure, maxLead)
	run.status, run.last, run.hasPaused = status, now, false
	if len(run.clients) < manyFailures && !slices.Contains(run.clients, a.Client) {
		run.clients = append(run.clients, a.Client)
	}
	return run
}

// withSuccess returns nil if the run has ended, or is nil.
func (run *failureRun) withSuccess(w weights, client netip.Addr) *failureRun {
	if run == nil {
		return nil
	}
	run.lead -= w.success
	run.hasPaused = true
	failsOnlyForOthers := len(run.clients) < manyFailures && !slices.Contains(run.clients, client)
	if run.lead <= 0 || failsOnlyForOthers {
		return nil
	}
	return run
}

// dropEndedRuns ends the runs whose last request has succeeded, if none has failed for some time.
func (r *urlRecord) dropEndedRuns(now time.Time) {
	hasEnded := func(run *failureRun) bool {
		return run != nil && run.hasPaused && now.Sub(run.last) >= forgetAccidentsAfter
	}
	if hasEnded(r.run) {
		r.run = nil
	}
	if hasEnded(r.intermittent) {
		r.intermittent = nil
	}
}

// currentRun returns the run that counts, or nil. A burst of failures ends sooner than failures that keep returning.
func (r *urlRecord) currentRun() *failureRun {
	if r.intermittent != nil && r.intermittent.relapses >= manyRelapses {
		return r.intermittent
	}
	return r.run
}

// countHang counts the requests that have waited for longer than limit as failures. r must be a copy.
func (r *urlRecord) countHang(limit time.Duration, now time.Time) {
	waited := now.Sub(r.waitingSince)
	if r.waiting == 0 || waited < limit {
		return
	}
	r.run = cmp.Or(r.run, &failureRun{since: r.waitingSince})
	count := r.waiting + int(waited/hangPerFailure)
	r.failed += count
	r.run.count += count
	r.run.status, r.run.last = TimedOut.status, now
}

// keepsFailing reports whether the URL is failing, and that is no accident.
func (r *urlRecord) keepsFailing() bool { return r.run != nil && r.run.count >= manyFailures }

// wasReliable reports whether the URL was served reliably, before its current run of failures if it has one.
func (r *urlRecord) wasReliable() bool {
	const servedPerFailure = 4
	failed := r.failed
	if r.keepsFailing() {
		failed -= r.run.count
	}
	return r.served > servedPerFailure*failed
}
