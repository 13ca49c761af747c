package revision

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// observeEarlier goes on observing the revisions that were replaced soon after they had converged. They can fail, but
// nothing is rolled back.
func (r *revisionSync) observeEarlier(active []*object.Revision) {
	all := slices.Collect(state.List[*object.Revision](r.tx, ""))
	for _, rev := range all {
		if !rev.IsObserved() || slices.Contains(active, rev) {
			continue
		}
		c := newCollector(r.tx, rev, withoutLaterChanges(rev, all), r.now)
		updated := c.withVerdict(c.decide(), r.observationPeriod())
		updated.Status.Images = rev.Status.Images
		if len(c.Expected) == 0 {
			updated.Status.ObservedUntil = nil
		}
		updateStatus(r.tx, r.cluster, updated)
		r.again = engine.Sooner(r.again, c.again)
	}
}

// withoutLaterChanges returns the baseline of a revision without the workloads and Services that later ones affect.
func withoutLaterChanges(rev *object.Revision, all []*object.Revision) object.Baseline {
	changed := map[object.Subject]bool{}
	for _, later := range all {
		if later.Spec.Sequence <= rev.Spec.Sequence || later.IsRejectedOrHeld() {
			continue
		}
		for _, e := range later.Baseline().Expected {
			e.Part = "" // a workload whose connections change is affected too
			changed[e.Subject] = changed[e.Subject] || e.Revision != rev.Name
		}
	}
	baseline := rev.Baseline()
	baseline.Expected = slices.DeleteFunc(baseline.Expected, func(e object.Expectation) bool {
		e.Part = ""
		return changed[e.Subject] || !e.IsLongRunning() && e.Kind != "Service"
	})
	return baseline
}

// isOnlyObserved reports whether the revision has taken a subject over from one that has converged. It has not changed
// the subject, so only crashes and failed requests count, and not an outage that a reboot has caused.
func (c *collector) isOnlyObserved(subject object.Subject) bool {
	subject.Part = ""
	earlier, ok := state.Get[*object.Revision](c, state.Key{Name: c.Expectation(subject).Revision})
	return ok && earlier.Status.Phase == object.RevisionConverged && !c.rev.IsRestored()
}
