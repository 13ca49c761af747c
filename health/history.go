package health

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/times"
)

const (
	// A subject is flapping if it fails again within relapseWindow of an improvement. Its next improvement counts only
	// after minStablePeriod, or, if the fault is its own, after twice as long as the last one lasted.
	relapseWindow   = 5 * time.Minute
	minStablePeriod = time.Minute
)

// history is what the checks of one subject have found so far. The zero value knows nothing.
type history struct {
	check     *Check // the last result; nil if it was Healthy
	recheckAt time.Time

	spec         spec
	specChanged  bool // since the last check
	complete     bool // the subject has worked fully since its spec changed
	everComplete bool

	freesRoom   bool      // a Pod was terminating at the last check
	roomFreedAt time.Time // when the last terminating Pod was gone

	plannedStopEnd time.Time // see the function plannedStopEnd
	dueSince       time.Time // see failIfOverdue

	improvedAt   time.Time     // when it last improved from a failing state
	stablePeriod time.Duration // how long an improvement must last; 0 unless it is flapping
	betterSince  time.Time     // when the improvement began that does not count yet
	isExcused    bool          // it fails because of a dependency's planned stop, which is no flapping
}

// spec identifies what Git wants of a subject. Unlike the generation, it stays the same when an autoscaler acts.
type spec struct {
	commit   string
	template *corev1.PodTemplateSpec // nil unless the subject is a workload; a ConfigMap's commit may change it
}

// withSpec returns the history for the subject's current spec. A new spec begins a rollout, and ends flapping.
func (h history) withSpec(current spec) history {
	sameTemplate := current.template == h.spec.template || reflect.DeepEqual(current.template, h.spec.template)
	h.specChanged = current.commit != h.spec.commit || !sameTemplate
	if h.specChanged {
		h.complete = false
		h.improvedAt, h.stablePeriod, h.betterSince = time.Time{}, 0, time.Time{}
	}
	h.spec = current
	return h
}

func (h *history) state() State {
	if h.check == nil {
		return Healthy
	}
	return h.check.State
}

func (h *history) reason() string {
	if h.check == nil {
		return ""
	}
	return h.check.Reason
}

// schedulingDeadline returns until when a Pod may fit nowhere because another one has only just left.
func (h *history) schedulingDeadline(now time.Time) time.Time {
	if h.freesRoom {
		return now.Add(schedulingGrace)
	}
	return h.roomFreedAt.Add(schedulingGrace)
}

// next returns the history after one more check.
func (h history) next(v verdict, now time.Time) history {
	if v.State.Compare(Suspended) <= 0 {
		h.complete, h.everComplete = true, true
	}
	if h.freesRoom && !v.freesRoom {
		h.roomFreedAt = now
	}
	h.freesRoom, h.plannedStopEnd = v.freesRoom, v.plannedStopEnd
	h.dueSince = v.dueSince
	if dampsFlapping(v.Subject) {
		v = h.damp(v, now)
	}
	h.check, h.recheckAt = stamp(v.Check, h.check, now), v.recheckAt
	return h
}

// dampsFlapping reports whether a subject's improvements are delayed while it is flapping. Services and hosts follow
// their workloads, and the results of tasks and commits change only when something is done.
func dampsFlapping(subject Ref) bool {
	return isLongRunning(subject) || subject.Kind == kindNode && subject.Part == ""
}

func isLongRunning(subject Ref) bool { return object.Subject(subject).IsLongRunning() }

// damp returns v, or the last result if the subject is flapping and v is an improvement that is still too young.
func (h *history) damp(v verdict, now time.Time) verdict {
	change := v.State.Compare(h.state())
	if change >= 0 || !h.state().IsFailing() {
		if !h.betterSince.IsZero() {
			h.improvedAt, h.betterSince = h.betterSince, time.Time{}
			change = 1
		}
		// A warning is no relapse. Otherwise an engine that is slow for seconds would degrade its node for minutes.
		// Nor is a disk that a build has filled: that fails the build, and the node has its space back.
		fails := v.State.IsFailing() && !v.Advisory && v.Reason != string(corev1.NodeDiskPressure)
		if lasted := now.Sub(h.improvedAt); change > 0 && fails && lasted < relapseWindow {
			h.stablePeriod = max(h.stablePeriod, minStablePeriod, 2*lasted)
		}
		return v
	}
	if h.isExcused {
		h.isExcused, h.stablePeriod = v.State.IsFailing(), 0
		return v
	}
	if h.betterSince.IsZero() {
		h.betterSince = now
	}
	if isInterruption(h.check) {
		h.stablePeriod = min(h.stablePeriod, minStablePeriod)
	}
	if stableAt := h.betterSince.Add(h.stablePeriod); now.Before(stableAt) {
		if v.State.IsFailing() {
			v.State = h.state()
		} else {
			v.Check = asFlapping(h.check)
			v.RecoveredAt = h.betterSince
		}
		v.recheckAt = times.Sooner(stableAt, v.recheckAt)
		return v
	}
	h.improvedAt, h.stablePeriod, h.betterSince = h.betterSince, 0, time.Time{}
	return v
}

// excusePlannedStops marks the subjects whose failure follows a planned stop. It needs the results of all stages.
func (s *subjects) excusePlannedStops(checked map[Ref]bool) {
	all := &Checks{checks: s.checks}
	for subject := range checked {
		if e := s.entries[subject]; e != nil && e.state().IsFailing() && e.betterSince.IsZero() {
			e.isExcused = e.isExcused || all.FollowsPlannedStop(subject)
		}
	}
}

// asFlapping returns a failing check for a subject that works again for the moment.
func asFlapping(failed *Check) Check {
	c := *failed
	c.Advisory = true
	c.Steps = slices.Clone(c.Steps)
	name := c.Subject.String()
	if c.Subject.Host == "" && c.Subject.Part == "" {
		name = cmp.Or(c.ComposeName, name)
	}
	c.Steps[0].Text = name + " keeps failing, and has recovered only recently"
	if isInterruption(failed) {
		c.State, c.Steps = Degraded, c.Steps[:1]
		c.Steps[0].Text = name + " runs again, but was interrupted more than once within minutes"
	}
	return c
}

// isInterruption reports whether a failure is no fault of the subject's Pods.
func isInterruption(failed *Check) bool {
	isNodeOrTask := func(cause Ref) bool { return cause.Kind == kindNode || cause.Kind == kindTask }
	return failed.Reason == reasonStarting || slices.ContainsFunc(failed.DependsOn, isNodeOrTask)
}

// stamp sets when a check's state began. It returns nil for a Healthy check. previous may be nil.
func stamp(c Check, previous *Check, now time.Time) *Check {
	switch {
	case c.State.Compare(Healthy) == 0:
		return nil
	case previous != nil && previous.State == c.State:
		c.Since = previous.Since
	case c.Since.IsZero() || c.Since.After(now) || previous != nil && previous.State.IsFailing():
		c.Since = now.Truncate(time.Second)
	}
	c.Since = c.Since.UTC()
	return &c
}
