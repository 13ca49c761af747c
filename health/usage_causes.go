package health

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxTracedSubjects limits how many dependencies of one host are followed.
const maxTracedSubjects = 200

// ErrorCause is a dependency of a host's Pods that does not work. Its State is "" if none is known.
type ErrorCause struct {
	State   State
	subject Ref
	steps   []Step // lead from the host's workload to the subject; without one, to a Pod that fails on requests
}

// Tracer finds out why ready Pods respond with errors, in one snapshot. It is not safe for concurrent use.
type Tracer struct {
	in   inputs
	uses map[Ref][]dependency // by Service
}

// dependency says that a workload uses a Service or a claim.
type dependency struct{ workload, used Ref }

// NewTracer returns a Tracer for a snapshot and its checks.
func NewTracer(view state.Reader, all *Checks, now time.Time) *Tracer {
	return &Tracer{in: inputs{view: view, now: now, checks: all.checks}, uses: map[Ref][]dependency{}}
}

// Trace returns the worst dependency of the Pods behind some rules. Of equally bad ones, it returns the nearest.
func (t *Tracer) Trace(rules []ingress.Rule) (cause ErrorCause) {
	queue := servicesOfRules(rules)
	paths := map[Ref][]dependency{}
	for i := 0; i < min(len(queue), maxTracedSubjects); i++ {
		for _, d := range t.dependenciesOf(queue[i]) {
			if paths[d.used] != nil {
				continue
			}
			paths[d.used] = append(slices.Clip(paths[queue[i]]), d)
			if check := t.in.checks[d.used]; !isUnusable(check) {
				queue = append(queue, d.used)
			} else if check.State.Compare(cause.State) > 0 {
				cause = ErrorCause{State: check.State, subject: d.used}
			}
		}
	}
	if cause.State == "" {
		return ErrorCause{steps: t.stepsToFailingPod(servicesOfRules(rules))}
	}
	for _, d := range paths[cause.subject] {
		text := t.in.name(d.workload).String() + " lacks a dependency" // which its readers may not be allowed to see
		cause.steps = append(cause.steps, Step{Ref: d.workload, Text: text})
	}
	return cause
}

// stepsToFailingPod returns nil unless a node has seen a Pod of the Services fail on requests.
func (t *Tracer) stepsToFailingPod(services []Ref) []Step {
	for _, ref := range services {
		if svc, ok := objectOf(t.in.view, ref).(*corev1.Service); ok {
			if step, failure := failingPod(&t.in, svc, backendsOf(&t.in, svc)); failure != nil {
				return []Step{step}
			}
		}
	}
	return nil
}

// isUnusable reports whether a Service or a claim fails its clients. check is nil if it is Healthy.
func isUnusable(check *Check) bool {
	if check == nil {
		return false
	}
	return check.State == Down || check.Subject.Kind == kindService && check.Reason != ReasonNotExposed
}

// dependenciesOf returns what the workloads of a Service use, judging by one Pod of each. A claim has none.
func (t *Tracer) dependenciesOf(subject Ref) []dependency {
	all, isKnown := t.uses[subject]
	svc, isService := objectOf(t.in.view, subject).(*corev1.Service)
	if isKnown || !isService {
		return all
	}
	for _, workload := range selectedWorkloads(&t.in, svc) {
		if pod := firstPodOf(t.in.view, workload); pod != nil {
			for _, used := range append(claimsOf(pod), servicesUsedBy(t.in.view, pod)...) {
				all = append(all, dependency{workload, used})
			}
		}
	}
	t.uses[subject] = all
	return all
}

// firstPodOf returns a bare Pod, a Pod of a workload, or nil.
func firstPodOf(view state.Reader, workload Ref) *corev1.Pod {
	obj := objectOf(view, workload)
	if pod, isPod := obj.(*corev1.Pod); isPod || obj == nil {
		return pod
	}
	for pod := range tables.PodsOf(view, obj) {
		return pod
	}
	return nil
}
