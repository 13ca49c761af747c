package health

import (
	"sync"
	"time"
)

const reasonOverdue = "Overdue"

const (
	// workGrace is how late a success may be. It leaves room for several retries.
	workGrace = 5 * time.Minute
	// attemptGrace replaces it during an attempt that may be slow. A first fetch alone may take 10 minutes.
	attemptGrace = 30 * time.Minute
	// maxJudgePause is far more than the time between two calls of Judge. After a longer pause, the process was frozen
	// or had no quorum, so the work had no chance either.
	maxJudgePause = time.Minute
)

// Work is something that the leader must do again and again, and whose successes are not stored. work.go lists it.
type Work struct {
	subject  Ref // several Works may share one
	name     string
	command  string
	interval time.Duration // the promised time between two successes
	// isOptional means that it may be impossible, so it is promised only after a first success.
	isOptional bool
}

// Watchdog finds the Work whose last success is too old, whatever the cause. The loops report their attempts, but
// the promises come from the store. So a loop that hangs or never starts is found too.
//
// The zero value is ready, and a nil Watchdog ignores reports. Safe for concurrent use.
type Watchdog struct {
	mu       sync.Mutex
	all      map[Work]*progress // guarded by mu
	judgedAt time.Time          // guarded by mu
}

// progress is what one server knows about a Work.
type progress struct {
	since        time.Time // of the last success, or of the promise if that is later
	hasSucceeded bool
	isAttempting bool
	isOverdue    bool // only a success ends that
	lastError    error
}

// Begin announces an attempt that may be slow. Report must follow.
func (w *Watchdog) Begin(work Work) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.progressOf(work).isAttempting = true
}

// Report records the outcome of an attempt. An error only explains a finding, and must contain no secret.
func (w *Watchdog) Report(work Work, err error) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.progressOf(work)
	if err == nil {
		*p = progress{since: time.Now(), hasSucceeded: true}
		return
	}
	p.isAttempting, p.lastError = false, err
	p.checkAge(work) // the next attempt may begin before the next call of Judge
}

// Reset forgets everything. Call it when another server is the leader.
func (w *Watchdog) Reset() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.all = nil
}

// Judge returns a check for each subject whose promised work is overdue. Call it every few seconds. previous is its
// last result, on any server: a new leader keeps those checks until it has had a success of its own.
func (w *Watchdog) Judge(promised []Work, previous []Check) (checks []Check) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.restartClocks(promised)
	inherited := map[Ref]Check{}
	for _, check := range previous {
		inherited[check.Subject] = check
	}
	isReported := map[Ref]bool{}
	for _, work := range promised {
		check, wasReported := inherited[work.subject]
		if work.isOptional && w.all[work] == nil && !wasReported {
			continue
		}
		p := w.progressOf(work)
		p.checkAge(work)
		if p.isOverdue {
			check = p.describe(work)
		}
		isFailing := p.isOverdue || wasReported && !p.hasSucceeded
		if isFailing && !isReported[work.subject] {
			checks = append(checks, check)
			isReported[work.subject] = true
		}
	}
	return checks
}

// restartClocks keeps the time in which a Work was not promised, or could not run, from counting against it.
func (w *Watchdog) restartClocks(promised []Work) {
	isPromised := make(map[Work]bool, len(promised))
	for _, work := range promised {
		isPromised[work] = true
	}
	now := time.Now()
	wasPaused := now.Sub(w.judgedAt) > maxJudgePause
	w.judgedAt = now
	for work, p := range w.all {
		switch {
		case !isPromised[work] && !p.isAttempting:
			delete(w.all, work)
		case !isPromised[work]:
			*p = progress{since: now, isAttempting: true}
		case wasPaused && !p.isOverdue:
			p.since = now
		}
	}
}

func (w *Watchdog) progressOf(work Work) *progress {
	if w.all == nil {
		w.all = map[Work]*progress{}
	}
	if w.all[work] == nil {
		w.all[work] = &progress{since: time.Now()}
	}
	return w.all[work]
}

func (p *progress) checkAge(work Work) {
	grace := workGrace
	if p.isAttempting {
		grace = attemptGrace
	}
	p.isOverdue = p.isOverdue || time.Since(p.since) > work.interval+grace
}

func (p *progress) describe(work Work) Check {
	cause := "it hangs, or does not run"
	if p.lastError != nil {
		cause = p.lastError.Error()
	}
	text := withDetail(work.name+" has not succeeded since "+p.since.UTC().Format(time.RFC3339), cause)
	return newAdvisory(work.subject, reasonOverdue, text, work.command).Check
}
