package revision

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// withRegressions adds what package health finds to be worse than before the commit. Nothing fails while something else
// is still starting, because that may repair it.
func (c *progressCheck) withRegressions(pending []pendingWorkload) []pendingWorkload {
	if !c.health.MayRegress() {
		return pending
	}
	isEarly := len(pending) > 0 && !c.hasPassed(c.activatedAt.Add(health.CrashGrace))
	if isEarly || slices.ContainsFunc(pending, c.isStarting) {
		return pending
	}
	regressions := c.health.Regressions()
	isOpeningPorts := slices.ContainsFunc(regressions, func(r health.Regression) bool { return r.OpeningPorts })
	var failed, awaited []pendingWorkload
	for _, r := range regressions {
		w := pendingWorkload{
			object:   r.Object,
			subject:  r.Subject,
			message:  func() string { return c.health.Explain(r.Subject).Cause },
			failed:   !isOpeningPorts && (r.Lasting || r.Failing && len(pending) == 0),
			progress: func(time.Time) time.Time { return c.health.LastStart() },
		}
		if len(pending) == 0 {
			c.enforceDeadline(&w)
		}
		if w.failed {
			failed = append(failed, w)
		} else {
			awaited = append(awaited, w)
		}
	}
	if len(pending) == 0 {
		pending = append(awaited, c.unservedHost()...)
	}
	return append(failed, pending...)
}

// recentCrashes makes the revision wait for the workloads that may be between two crashes.
func (c *progressCheck) recentCrashes() (pending []pendingWorkload) {
	for _, crash := range c.health.RecentCrashes() {
		w := pendingf("%s", crash.Text)
		w.object, w.subject = crash.Workload, health.RefOf(crash.Workload)
		w.failed = crash.Lasting
		if crash.Repeated {
			w.progress = sinceActivation
		}
		pending = append(pending, *w)
	}
	return pending
}

// unservedHost makes the revision wait until a router has the port of a new host. There is no deadline, because a
// rollback would not free the port, and the owner may be about to stop an old proxy.
func (c *progressCheck) unservedHost() []pendingWorkload {
	host, found := c.health.UnservedHost()
	if !found {
		return nil
	}
	c.requeueAfter(recheckInterval)
	return []pendingWorkload{*pendingf("%s", c.health.Explain(host).Cause)}
}

// isStarting reports whether the revision waits for something that has no problem so far.
func (c *progressCheck) isStarting(w pendingWorkload) bool {
	if w.held || w.failed {
		return false
	}
	return w.object == nil || !c.health.IsFailing(w.object)
}

// describeFailure says what has failed, which host that takes down, and which lines the commit has changed there.
func (c *progressCheck) describeFailure(w pendingWorkload) string {
	if len(c.baseline.Expected) == 0 {
		return w.describe()
	}
	subject := cmp.Or(w.subject, health.RefOf(w.object))
	if result, ok := w.object.(*object.JobResult); ok {
		subject.Kind, subject.Name = "Job", result.Spec.Job
	}
	explanation := c.health.Explain(subject)
	if explanation.HitsAHost {
		w.message = func() string { return explanation.Cause }
	}
	if len(explanation.Lines) == 0 {
		return w.describe()
	}
	return w.describe() + "; changed at " + strings.Join(explanation.Lines, ", ")
}
