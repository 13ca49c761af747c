package verdict

import (
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object/uptime"
	"github.com/mainstay-cluster/mainstay/internal/times"
)

// maxRecovery limits how long a container that has crashed must run again before it counts as working.
const maxRecovery = 2 * time.Minute

// judgeExits judges the containers that have exited. The commit fails if one keeps crashing or stays stopped. Once it
// has taken effect, it waits for those that may be between two crashes.
//
// A container that is alive but unhealthy is not among them. It gets the whole deadline, because it may be migrating.
func (j *judge) judgeExits(hasTakenEffect bool) {
	for _, f := range j.facts.Exits() {
		isRecovering := !f.Exit.RunningSince.IsZero() && !j.hasPassed(j.RecoveredAt(f))
		switch {
		case hasObject(j.failed, f.Object):
		case (f.Exit.IsDown || isRecovering) && j.willNotRecover(f, isRecovering):
			f.State = Broken
			j.add(f)
		case isRecovering && hasTakenEffect:
			if f.Exit.Restarts > 1 {
				f.Progress = func(time.Time) time.Time { return j.ActivatedAt }
			}
			j.add(j.withDeadline(f))
		}
	}
}

// RecoveredAt returns when a running container that has crashed since the commit counts as working: when it has clearly
// outlived its last run. It is zero for other containers. f must have an Exit.
func (b *Baseline) RecoveredAt(f Fact) time.Time {
	e := f.Exit
	isSinceCommit := e.StartedAt.After(b.ActivatedAt.Add(-time.Second)) // times are stored in whole seconds
	if e.RunningSince.IsZero() || e.Code == 0 || !isSinceCommit {
		return time.Time{}
	}
	lastRun := e.EndedAt.Sub(e.StartedAt)
	return e.RunningSince.Add(min(2*lastRun, maxRecovery) + uptime.Minimum)
}

// willNotRecover reports whether a container has stopped permanently, or keeps crashing.
func (j *judge) willNotRecover(f Fact, isRecovering bool) bool {
	e := f.Exit
	switch {
	case j.isObserved() && (e.Code == 0 || e.Neighbors.AreUnready):
		return false // a worker may end on purpose from time to time
	case !j.isObserved() && e.IsNew:
		return false // it may be waiting for something outside the cluster, so it gets the whole deadline
	case e.IsFinal:
		return !j.isObserved() || !e.IsKilled
	}
	isCrashing := e.RunningSince.IsZero() || isRecovering
	return isCrashing && j.hasCrashedAgain(e) && j.hasPassed(e.Neighbors.OpeningUntil)
}

// hasCrashedAgain reports whether a run has ended that began after a restart, and after all else had started.
func (j *judge) hasCrashedAgain(e *Exit) bool {
	restarts := e.Restarts
	if j.isObserved() && e.RunningSince.IsZero() {
		restarts++ // the next one is only a matter of time
	}
	graceEnd := times.Later(j.ActivatedAt, e.CouldStartAt).Add(Grace)
	isLate := !e.StartedAt.Before(graceEnd) && e.StartedAt.After(times.Later(j.ConvergedAt, e.Neighbors.LastStart))
	return restarts >= 2 && isLate
}
