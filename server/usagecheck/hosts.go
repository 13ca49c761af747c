package usagecheck

import (
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	maxIntervals = int(health.TrafficWindow / usage.ReportInterval)
	// outageEcho is how long after an outage was last seen reports may still contain its errors.
	outageEcho = 2 * usage.ReportInterval
)

// window holds the recent requests of a host, by the time at which their reports arrived.
type window struct {
	intervals []health.Requests // newest first
	newest    int               // see checker.intervalAt
	node      string            // the node that last reported errors; "" if none has in this term
	port      int32             // at which these errors occurred

	hasNewErrors bool // since the last search for a cause
	cause        health.ErrorCause
}

// intervalAt numbers the intervals of this term.
func (c *checker) intervalAt(now time.Time) int { return int(now.Sub(c.began) / usage.ReportInterval) }

// advance adds empty intervals up to the given one, and drops those that have left the window.
func (w *window) advance(interval int) {
	added := min(interval-w.newest, maxIntervals)
	if added <= 0 && len(w.intervals) > 0 {
		return
	}
	w.intervals = slices.Insert(w.intervals, 0, make([]health.Requests, max(added, 1))...)
	w.intervals = w.intervals[:min(len(w.intervals), maxIntervals)]
	w.newest = interval
}

func (w *window) hasErrors() bool {
	return slices.ContainsFunc(w.intervals, func(r health.Requests) bool { return r.Errors > 0 })
}

// noteOutages forgets the errors of hosts that have another problem, such as no ready Pod. That problem explains the
// errors, and they must not raise a second alert once it is over.
func (c *checker) noteOutages(all *health.Checks, now time.Time) {
	isOver := func(_ health.Ref, seen time.Time) bool { return now.Sub(seen) > outageEcho }
	maps.DeleteFunc(c.outages, isOver)
	maps.DeleteFunc(c.pauses, isOver)
	for check := range all.All() {
		switch ref := check.Subject; {
		case ref.Host == "" || ref.Part != "" || check.Reason == health.ReasonServerErrors:
		case check.State.IsFailing():
			c.forgetErrors(ref, now)
		default:
			c.pauses[ref] = now
		}
	}
}

// forgetErrors drops the errors of a host, and those that are still to be reported.
func (c *checker) forgetErrors(ref health.Ref, now time.Time) {
	c.outages[ref] = now
	delete(c.windows, ref)
	delete(c.failing, ref)
}

func hostOf(t usage.Traffic) health.Ref {
	ref := health.Ref{Kind: t.Kind, Namespace: t.Namespace, Name: t.Name}
	ref.Host = t.Host
	return ref
}

func (c *checker) addTraffic(report *usage.Report, now time.Time) {
	for _, t := range report.Traffic {
		ref := hostOf(t)
		if _, isPaused := c.pauses[ref]; isPaused { // the host's other Pods must still work
			t.Requests, t.Errors = t.Requests-t.Unrouted, t.Errors-t.Unrouted
		}
		w := c.windows[ref]
		if _, isExplained := c.outages[ref]; isExplained || w == nil && t.Errors == 0 {
			continue
		}
		if w == nil {
			w = &window{newest: c.intervalAt(now)}
			c.windows[ref] = w
		}
		w.advance(c.intervalAt(now))
		w.intervals[0].Total += t.Requests
		w.intervals[0].Errors += t.Errors
		if t.Errors > 0 {
			w.node, w.port = report.Node, t.Port
			w.hasNewErrors = true
		}
	}
}

// traceErrors finds the dependency that causes each host's errors. The errors end when it recovers. They do not count
// while it is starting or stopped as planned, just like those of the host's own Pods.
func (c *checker) traceErrors(view state.Reader, all *health.Checks, now time.Time) {
	tracer := health.NewTracer(view, all, now)
	for ref, w := range c.windows {
		isFailing, hadCause := c.failing[ref].State.IsFailing(), w.cause.State != ""
		if !w.hasNewErrors && !hadCause && !isFailing {
			continue
		}
		w.hasNewErrors = false
		switch cause := tracer.Trace(w.rules(view, ref)); {
		case cause.State == "" && hadCause:
			c.forgetErrors(ref, now)
		case cause.State == health.Progressing && !isFailing:
			w.cause, w.intervals = cause, nil
		case cause.State != health.Progressing || hadCause: // a planned stop explains no earlier failure
			w.cause = cause
		}
	}
}

// rules returns the rules of the host at which the errors occurred.
func (w *window) rules(view state.Reader, ref health.Ref) []ingress.Rule {
	origin := ingress.RouteRef{Kind: ref.Kind, Namespace: ref.Namespace, Name: ref.Name}
	return hosts.RulesOf(view, ingress.Key(ref.Host, w.port), origin)
}

func (c *checker) judgeHosts(view state.Reader, now time.Time) {
	for ref, w := range c.windows {
		w.advance(c.intervalAt(now))
		wasFailing := c.failing[ref].State.IsFailing()
		c.record(c.judgeHost(view, ref, w, now))
		isIdle := !w.hasErrors() && w.cause.State != health.Progressing
		if (wasFailing || isIdle) && !c.failing[ref].State.IsFailing() {
			delete(c.windows, ref)
		}
	}
}

func (c *checker) judgeHost(view state.Reader, ref health.Ref, w *window, now time.Time) health.Check {
	t := health.Traffic{Host: ref, Intervals: w.intervals}
	t.Incomplete = now.Sub(c.began) < health.TrafficWindow || c.isSilent(view, w.node)
	if check := health.JudgeTraffic(t, c.failing[ref], now); !check.State.IsFailing() {
		return check // without the cost of building the host's rules
	}
	t.Rules, t.Cause = w.rules(view, ref), w.cause
	if isInherited := w.node == ""; len(t.Rules) == 0 && !(isInherited && exists(view, ref)) {
		return health.Check{Subject: ref, State: health.Healthy} // the host is no longer declared
	}
	return health.JudgeTraffic(t, c.failing[ref], now)
}

// isSilent reports whether a node still exists, but has no fresh report.
func (c *checker) isSilent(view state.Reader, node string) bool {
	_, exists := state.Get[*corev1.Node](view, state.Key{Name: node})
	return exists && c.table.Get(node) == nil
}

func exists(view state.Reader, ref health.Ref) bool {
	kind, ok := object.ByName(ref.Kind)
	if ok {
		_, ok = state.GetKind(view, kind, state.Key{Namespace: ref.Namespace, Name: ref.Name})
	}
	return ok
}
