package health

import (
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/conceal"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/readiness"
	"github.com/mainstay-cluster/mainstay/internal/times"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// expectations are those of a revision's baseline.
type expectations map[Ref]object.Expectation

// expectations returns those of the active revisions that have not converged.
func (in *inputs) expectations() expectations {
	return oncePerRound(in, func() expectations {
		all := expectations{}
		for _, rev := range tables.ActiveRevisions(in.view) {
			maps.Copy(all, expectationsOf(in.view, rev, in.baselines))
		}
		return all
	})
}

// expected returns the zero value for a subject that the commit does not affect.
func (in *inputs) expected(subject Ref) object.Expectation {
	e, ok := in.expectations()[subject]
	if ok {
		in.watch(Ref{Kind: kindCluster}) // another revision may become active
	}
	return e
}

// expectedOf returns the expectation for the workload of a Pod. ok is false if the commit does not affect it.
func (in *inputs) expectedOf(pod *corev1.Pod) (e object.Expectation, ok bool) {
	e, ok = in.expectations()[workloadRefOf(in.view, pod)]
	return e, ok
}

// workloadRefOf returns the workload of a Pod, or a bare Pod itself.
func workloadRefOf(view state.Reader, pod *corev1.Pod) Ref {
	if _, workload := tables.Owners(view, pod); workload != nil {
		return RefOf(workload)
	}
	return RefOf(pod)
}

func expectationsOf(view state.Reader, rev *object.Revision, baselines *object.BaselineCache) expectations {
	if rev.Status.Phase == object.RevisionConverged {
		return nil
	}
	baseline, _ := tables.BaselineOf(view, rev, baselines) // the revision fails if that is unreadable
	all := make(expectations, len(baseline.Expected))
	for _, e := range baseline.Expected {
		all[Ref(e.Subject)] = e
	}
	return all
}

// Comparison tells what is worse now than before a revision.
type Comparison struct {
	snapshot    *snapshot
	baseline    object.Baseline
	activatedAt time.Time
	convergedAt time.Time         // zero unless the revision is observed
	starts      map[Ref]time.Time // by workload; see LastStart
}

// Compare returns the Comparison with the baseline of a revision. It checks nothing until it is asked.
func Compare(view state.Reader, rev *object.Revision, baseline object.Baseline, now time.Time) *Comparison {
	c := &Comparison{snapshot: newSnapshot(view, now), baseline: baseline}
	if at := rev.Status.ActivatedAt; at != nil {
		c.activatedAt = at.Time
	}
	if at := rev.Status.EndedAt; at != nil && rev.IsObserved() {
		c.convergedAt = at.Time
	}
	return c
}

// Regression is a Service, host, connection or claim that should work, and does not.
type Regression struct {
	Subject Ref
	Object  object.Object
	Failing bool // otherwise it is still starting
	IsRoot  bool // nothing else explains it
	// IsGuess means that it is a connection that only a variable or an argument suggests.
	IsGuess bool
	// AtPort means that it begins at a port that a Pod has not opened.
	AtPort bool
	// IsOpeningPort means that this Pod is Ready, but its program may still be starting.
	IsOpeningPort bool
}

// Regressions returns what the commit has made worse, apart from workloads. It omits what is down because of a node.
func (c *Comparison) Regressions() (found []Regression) {
	s := c.snapshot
	for _, e := range c.baseline.Expected {
		subject := Ref(e.Subject)
		obj := objectOf(s.view, subject)
		isNeeded := !e.New || s.hasRoute(subject)
		if obj == nil || isLongRunning(subject) || !isNeeded {
			continue
		}
		check := s.checkOf(subject)
		isGuess := subject.Part == partConnections && check.Advisory
		if s.works(subject) && !isGuess {
			continue
		}
		root := s.rootOf(subject)
		r := Regression{Subject: subject, Object: obj, Failing: check.State.IsFailing(), IsGuess: isGuess}
		r.IsRoot = root.Subject == subject && subject.Kind != kindClaim
		r.AtPort = root.Reason == reasonPortClosed
		r.IsOpeningPort = r.AtPort && !root.State.IsFailing()
		mayWaitForever := subject.Kind == kindClaim && !r.Failing // for its first Pod
		if root.Subject.Kind != kindNode && !mayWaitForever {
			found = append(found, r)
		}
	}
	return found
}

// SilentPods describes the affected workloads that listened before, and that now accept no connections although a Pod
// without a probe is Ready. Those in opening have not taken unusually long yet.
func (c *Comparison) SilentPods() (opening, closed []string) {
	s := c.snapshot
	for _, e := range c.baseline.Expected {
		if len(e.Opened) == 0 {
			continue
		}
		pods := readyPodsOf(s.inputs, Ref(e.Subject), nil)
		pods = slices.DeleteFunc(pods, func(pod *corev1.Pod) bool { return !isSilent(pod) })
		if len(pods) == 0 {
			continue
		}
		pod := slices.MaxFunc(pods, func(a, b *corev1.Pod) int { return lastStart(a).Compare(lastStart(b)) })
		name := fmt.Sprintf("%s: %s", s.name(Ref(e.Subject)), wording.Short(pod))
		deadline := lastStart(pod).Add(max(listenGrace, usualStartLimit(e)))
		if s.now.Before(deadline) {
			opening = append(opening, name+" has not opened a port yet")
			s.recheckAt = times.Sooner(s.recheckAt, deadline)
		} else {
			closed = append(closed, name+" no longer accepts connections: it listens on "+socketsText(pod))
		}
	}
	return opening, closed
}

// LastStart returns when a Pod last became ready or opened a port. It looks at the affected workloads, and at the
// Services that they depend on.
func (c *Comparison) LastStart() time.Time { return c.lastStartExcept(Ref{}) }

// lastStartExcept is like LastStart, but ignores the Pods of one workload.
func (c *Comparison) lastStartExcept(ignored Ref) time.Time {
	if c.starts == nil {
		c.findStarts()
	}
	last := c.activatedAt
	for workload, start := range c.starts {
		if workload != ignored {
			last = times.Later(last, start)
		}
	}
	return last
}

func (c *Comparison) findStarts() {
	c.starts = map[Ref]time.Time{}
	s := c.snapshot
	for _, e := range c.baseline.Expected {
		for pod := range podsOf(s.view, objectOf(s.view, Ref(e.Subject))) {
			c.addStarts(pod)
		}
		if e.Kind == kindJob {
			c.addEndOfJob(Ref(e.Subject))
		}
		for _, dependency := range s.checkOf(Ref(e.Subject)).DependsOn {
			if svc, ok := objectOf(s.view, dependency).(*corev1.Service); ok {
				c.addStarts(backendsOf(s.inputs, svc)...)
			}
		}
	}
}

// addEndOfJob counts the end of a Job as a start, because others may have been waiting for its migration.
func (c *Comparison) addEndOfJob(job Ref) {
	view := c.snapshot.view
	if source := tables.JobSource(view, state.Key{Namespace: job.Namespace, Name: job.Name}); source != nil {
		if result := tables.ResultOf(view, source); result != nil {
			c.starts[job] = result.Spec.FinishedAt.Time
		}
	}
}

func (c *Comparison) addStarts(pods ...*corev1.Pod) {
	for _, pod := range pods {
		workload := workloadRefOf(c.snapshot.view, pod)
		if podstatus.PodReady(pod) && !c.isInCrashLoop(workload, pod) {
			c.starts[workload] = times.Later(c.starts[workload], WorkingSince(pod))
		}
	}
}

// WorkingSince returns when a ready Pod became ready, or later opened a port.
func WorkingSince(pod *corev1.Pod) time.Time {
	_, opened, _ := listening.Of(pod)
	return times.Later(podstatus.PodCondition(pod, corev1.PodReady).LastTransitionTime.Time, opened)
}

// StartDuration returns how long a ready Pod took to start working. It is not known for one that has become ready
// again, or opened a port, long after its start.
func StartDuration(pod *corev1.Pod) (took time.Duration, known bool) {
	took = WorkingSince(pod).Sub(lastStart(pod))
	return took, len(pod.Status.ContainerStatuses) > 0 && took >= 0 && took <= creationGrace
}

// Trace is where the problem of an object begins.
type Trace struct {
	IsFailing bool // the object is Degraded or Down
	Root      *Check
	DependsOn []Ref
}

// IsAtNode reports whether the problem begins at a node.
func (t Trace) IsAtNode() bool { return t.Root.Subject.Kind == kindNode }

// LacksRoom reports whether the problem is that a Pod cannot be scheduled.
func (t Trace) LacksRoom() bool { return t.Root.Reason == reasonUnschedulable }

// Trace returns the Trace of an object.
func (c *Comparison) Trace(obj object.Object) Trace {
	check := c.snapshot.checkOf(RefOf(obj))
	return Trace{IsFailing: check.State.IsFailing(), Root: c.snapshot.rootOf(RefOf(obj)), DependsOn: check.DependsOn}
}

// Works reports whether a workload works, along with its Services and its connections.
func (c *Comparison) Works(workload object.Object) bool {
	s, own := c.snapshot, RefOf(workload)
	for _, e := range c.baseline.Expected {
		subject := Ref(e.Subject)
		isRelated := subject == connectionsOf(own) || subject.Host != "" && subject.Namespace == own.Namespace
		if svc, ok := objectOf(s.view, subject).(*corev1.Service); ok && svc.Namespace == own.Namespace {
			selected := selectedWorkloads(s.inputs, svc)
			isRelated = len(selected) == 0 || slices.Contains(selected, own)
		}
		if isRelated && !s.works(subject) {
			return false
		}
	}
	return s.works(own)
}

// MayBeStarting reports whether a Pod is alive, has never crashed, and has not been healthy yet.
func (c *Comparison) MayBeStarting(pod *corev1.Pod) bool {
	statuses := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	isRunning := func(c corev1.ContainerStatus) bool { return c.State.Running != nil }
	hasCrashed := func(c corev1.ContainerStatus) bool { return podproblem.IsCrashing(&c) || lastExitCode(&c) != 0 }
	if !slices.ContainsFunc(statuses, isRunning) || slices.ContainsFunc(statuses, hasCrashed) {
		return false
	}
	if !podstatus.PodReady(pod) {
		return !readiness.WasReady(pod)
	}
	sockets, _, known := listening.Of(pod)
	expected, _ := c.snapshot.expectedOf(pod)
	return podspec.LacksProbe(pod) && known && len(sockets) == 0 && len(expected.Opened) > 0
}

// Explanation says why a subject does not work.
type Explanation struct {
	Cause     string             // from the symptom to its root cause, without encrypted values
	Change    object.Expectation // the affected subject that is closest to the root cause
	Subjects  []Ref              // those that Cause names
	HitsAHost bool
}

// Explain returns the Explanation for a subject.
func (c *Comparison) Explain(subject Ref) Explanation {
	s := c.snapshot
	f := s.findingOf(subject)
	e := Explanation{Change: c.baseline.Expectation(object.Subject(subject))}
	var objects []object.Object
	for _, step := range f.Steps {
		if change := c.baseline.Expectation(object.Subject(step.Ref)); len(change.Lines) > 0 {
			e.Change = change
		}
		if obj := objectOf(s.view, step.Ref); obj != nil {
			objects = append(objects, obj)
		}
		e.Subjects = append(e.Subjects, step.Ref)
		e.HitsAHost = e.HitsAHost || step.Host != ""
	}
	e.Cause = conceal.Message(s.view, f.Cause, objects...)
	return e
}

// RecheckAt returns when an answer given so far may change although no object does. It is zero for never.
func (c *Comparison) RecheckAt() time.Time { return c.snapshot.recheckAt }
