package health

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/conceal"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// expectations are those of a revision's baseline.
type expectations map[Ref]object.Expectation

// expectations returns those of the active revision, unless it has converged.
func (in *inputs) expectations() expectations {
	return oncePerRound(in, func() expectations { return expectationsOf(activeRevision(in.view), in.baselines) })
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

func expectationsOf(rev *object.Revision, baselines *object.BaselineCache) expectations {
	if rev == nil || rev.Status.Phase == object.RevisionConverged {
		return nil
	}
	baseline, _ := baselines.Get(rev) // the revision fails if that is unreadable
	all := make(expectations, len(baseline.Expected))
	for _, e := range baseline.Expected {
		all[Ref(e.Subject)] = e
	}
	return all
}

func activeRevision(view state.Reader) *object.Revision {
	cluster := tables.Cluster(view)
	if cluster == nil {
		return nil
	}
	rev, _ := state.Get[*object.Revision](view, state.Key{Name: cluster.Status.Revision})
	return rev
}

// Comparison tells what is worse now than before the active revision.
type Comparison struct {
	snapshot    *snapshot
	baseline    object.Baseline
	activatedAt time.Time
	starts      map[Ref]time.Time // by workload; see LastStart
}

// Compare returns the Comparison with the baseline of the active revision. It checks nothing until it is asked.
func Compare(view state.Reader, baseline object.Baseline, activatedAt, now time.Time) *Comparison {
	return &Comparison{snapshot: newSnapshot(view, now), baseline: baseline, activatedAt: activatedAt}
}

// Regression is a subject that should work, and does not.
type Regression struct {
	Subject Ref
	Object  object.Object
	Failing bool // otherwise it is still starting
	Lasting bool // waiting would not help
	// OpeningPorts means that its Pods are Ready, but their programs are still starting.
	OpeningPorts bool
}

// MayRegress reports whether Regressions has anything to check. Unlike that, it reads no Pod.
func (c *Comparison) MayRegress() bool { return slices.ContainsFunc(c.baseline.Expected, c.canRegress) }

// canRegress reports whether a subject worked before the commit, or a route needs it.
func (c *Comparison) canRegress(e object.Expectation) bool {
	return !e.New || c.snapshot.hasRoute(Ref(e.Subject))
}

// Regressions returns what the commit has made worse. It omits what is down because of a node.
func (c *Comparison) Regressions() (found []Regression) {
	s := c.snapshot
	for _, e := range c.baseline.Expected {
		subject := Ref(e.Subject)
		obj := objectOf(s.view, subject)
		if obj == nil || !c.canRegress(e) || s.works(subject) {
			continue
		}
		root := s.rootOf(subject)
		r := Regression{Subject: subject, Object: obj, Failing: s.checkOf(subject).State.IsFailing()}
		switch {
		case root.Subject.Kind == kindNode:
			continue
		case isLongRunning(subject): // The revision waits for a workload until its deadline, unless that is pointless.
			r.Lasting = root.State.IsFailing() && c.willNotRecover(obj)
			if !r.Lasting {
				continue
			}
		case subject.Kind == kindClaim && !r.Failing: // It may wait for its first Pod forever.
			continue
		case subject.Kind != kindClaim:
			r.Lasting = r.Failing && root.Subject == subject
		}
		r.OpeningPorts = root.Reason == reasonPortClosed && !root.State.IsFailing()
		found = append(found, r)
	}
	return found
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
			last = latest(last, start)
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
		for _, dependency := range s.checkOf(Ref(e.Subject)).DependsOn {
			if svc, ok := objectOf(s.view, dependency).(*corev1.Service); ok {
				c.addStarts(backendsOf(s.inputs, svc)...)
			}
		}
	}
}

func (c *Comparison) addStarts(pods ...*corev1.Pod) {
	for _, pod := range pods {
		if podstatus.PodReady(pod) {
			workload := workloadRefOf(c.snapshot.view, pod)
			c.starts[workload] = latest(c.starts[workload], workingSince(pod))
		}
	}
}

// workingSince returns when a ready Pod became ready, or later opened a port.
func workingSince(pod *corev1.Pod) time.Time {
	_, opened, _ := listening.Of(pod)
	return latest(podstatus.PodCondition(pod, corev1.PodReady).LastTransitionTime.Time, opened)
}

// IsFailing reports whether an object is Degraded or Down.
func (c *Comparison) IsFailing(obj object.Object) bool {
	return c.snapshot.checkOf(RefOf(obj)).State.IsFailing()
}

// HasOtherCause reports whether a workload fails, and the commit cannot be the reason: its node is down, or nothing has
// changed in the namespaces that it depends on.
func (c *Comparison) HasOtherCause(workload object.Object) bool {
	subject := RefOf(workload)
	isSubject := func(e object.Expectation) bool { return Ref(e.Subject) == subject }
	isUntouched := c.baseline.Confined && !slices.ContainsFunc(c.baseline.Expected, isSubject)
	if !isUntouched || !isLongRunning(subject) || !c.IsFailing(workload) {
		return false
	}
	root := c.snapshot.rootOf(subject)
	if root.Subject.Kind == kindNode {
		return root.State == Down
	}
	hasChanges := func(ref Ref) bool { return slices.Contains(c.baseline.Namespaces, ref.Namespace) }
	related := append([]Ref{subject, root.Subject}, c.snapshot.checkOf(subject).DependsOn...)
	return root.Reason != reasonUnschedulable && !slices.ContainsFunc(related, hasChanges)
}

// Warnings returns the guesses about what the commit may have broken. They never fail it.
func (c *Comparison) Warnings() (warnings []string) {
	for _, e := range c.baseline.Expected {
		if subject := Ref(e.Subject); subject.Part == partConnections {
			if check := c.snapshot.checkOf(subject); check.Advisory {
				warnings = append(warnings, check.Steps[0].Text)
			}
		}
	}
	return warnings
}

// Serves reports whether a workload works, along with its Services and its connections.
func (c *Comparison) Serves(workload object.Object) bool {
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
	crashed, _ := c.findRecentCrash(workload)
	return s.works(own) && crashed == nil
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
		return !wasReady(pod)
	}
	sockets, _, known := listening.Of(pod)
	expected, _ := c.snapshot.expectedOf(pod)
	return lacksProbe(pod) && known && len(sockets) == 0 && len(expected.Opened) > 0
}

// Explanation says why a subject does not work.
type Explanation struct {
	Cause     string   // from the symptom to its root cause, without encrypted values
	Lines     []string // the changes that are closest to the root cause
	HitsAHost bool
}

// Explain returns the Explanation for a subject.
func (c *Comparison) Explain(subject Ref) Explanation {
	s := c.snapshot
	f := s.findingOf(subject)
	e := Explanation{Lines: s.expected(subject).Lines}
	var objects []object.Object
	for _, step := range f.Steps {
		if lines := s.expected(step.Ref).Lines; len(lines) > 0 {
			e.Lines = lines
		}
		if obj := objectOf(s.view, step.Ref); obj != nil {
			objects = append(objects, obj)
		}
		e.HitsAHost = e.HitsAHost || step.Host != ""
	}
	e.Cause = conceal.Message(s.view, f.Cause, objects...)
	return e
}

// RecheckAt returns when an answer given so far may change although no object does. It is zero for never.
func (c *Comparison) RecheckAt() time.Time { return c.snapshot.recheckAt }
