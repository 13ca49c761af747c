package podcontrol

import (
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// This file has what other controllers read of the decisions of package cutover.

const (
	// StageAnnotation holds a Pod's Stage.
	StageAnnotation = "mainstay.dev/cutover"
	// SwitchedAnnotation holds the time at which a Pod in StageTrial began to get traffic, as in RFC 3339.
	SwitchedAnnotation = "mainstay.dev/switched-at"
)

// Stage says how far a Pod of a Compose service is in its project's cutover. It is "" for a Pod that is in none.
type Stage string

// The stages of a new Pod, in their order, and the stage of an old one.
const (
	StageStarting Stage = "Starting" // it gets no traffic, because its service's new Pods do not work
	StageReady    Stage = "Ready"    // it gets no traffic, because those of another service do not work
	StageTrial    Stage = "Trial"    // it gets the traffic, but the old Pods stay
	StageDone     Stage = "Done"     // the old Pods may stop
	StageReplaced Stage = "Replaced" // it gets no traffic any more
)

// StageOf returns a Pod's Stage.
func StageOf(pod *corev1.Pod) Stage { return Stage(pod.Annotations[StageAnnotation]) }

// AwaitsSwitch reports whether a new Pod has yet to get traffic.
func AwaitsSwitch(pod *corev1.Pod) bool {
	return StageOf(pod) == StageStarting || StageOf(pod) == StageReady
}

// IsStandby reports whether a Pod must get no traffic while another one of its service can take it.
func IsStandby(pod *corev1.Pod) bool { return AwaitsSwitch(pod) || StageOf(pod) == StageReplaced }

// SwitchedAt returns when a Pod in StageTrial began to get traffic, or else the zero time.
func SwitchedAt(pod *corev1.Pod) time.Time {
	at, _ := time.Parse(time.RFC3339, pod.Annotations[SwitchedAnnotation])
	return at
}

// isInCutover reports whether no old Pod may stop for a Pod yet. A newer commit ends a trial.
func isInCutover(r state.Reader, pod *corev1.Pod) bool {
	return AwaitsSwitch(pod) || StageOf(pod) == StageTrial && HasNewestTemplate(r, pod)
}

// HasNewestTemplate reports whether a Pod has the template of its Deployment. Unlike object.IsUpToDate, it is right
// before the Deployment's controller has seen a commit.
func HasNewestTemplate(r state.Reader, pod *corev1.Pod) bool {
	creator, workload := tables.Owners(r, pod)
	d, isDeployment := workload.(*appsv1.Deployment)
	return isDeployment && SameTemplate(tables.TemplateOf(r, creator, pod), &d.Spec.Template)
}

// Overlap is a Compose service whose old Pods stay until the new Pods of its whole project work.
type Overlap struct {
	Deployment *appsv1.Deployment
	Old        []*corev1.Pod // those that serve, or did until the switch; never empty
	New        []*corev1.Pod
	FirstBatch int // how many new Pods start before an old one stops
}

// Overlaps returns the Overlaps in a namespace, sorted by name.
func Overlaps(r state.Reader, namespace string) (all []Overlap) {
	for d := range state.List[*appsv1.Deployment](r, namespace) {
		if o, ok := overlapOf(r, d); ok {
			all = append(all, o)
		}
	}
	return all
}

func overlapOf(r state.Reader, d *appsv1.Deployment) (_ Overlap, ok bool) {
	isRolledOut := d.Status.ObservedGeneration >= d.Generation && d.Status.UpdatedReplicas == d.Status.Replicas
	if isRolledOut || tables.ProjectName(&d.Spec.Template) == "" {
		return Overlap{}, false
	}
	o := Overlap{Deployment: d, FirstBatch: firstBatch(r, d)}
	if o.FirstBatch == 0 {
		return Overlap{}, false
	}
	for pod := range tables.PodsOf(r, d) {
		ports, _ := listening.ReachablePorts(pod)
		switch {
		case !Active(pod):
		case HasNewestTemplate(r, pod):
			o.New = append(o.New, pod)
		case !AwaitsSwitch(pod) && (MayWork(pod) || len(ports) > 0): // on a busy node, a healthcheck may time out
			o.Old = append(o.Old, pod)
		}
	}
	stopsFirst := slices.ContainsFunc(o.New, IsUnschedulable) && MayGiveWay(r, d)
	return o, len(o.Old) > 0 && !stopsFirst && !hasStage(o.New, StageDone)
}

// firstBatch returns how many new Pods a Deployment starts before it stops an old one.
func firstBatch(r state.Reader, d *appsv1.Deployment) int {
	limits := d.Spec.Strategy.RollingUpdate
	if limits == nil || d.Spec.Paused || StopsFirst(r, d) {
		return 0
	}
	desired := int(ptr.Deref(d.Spec.Replicas, 1))
	// A value that is not set gives 0. Validation rejects malformed ones.
	surge, _ := intstr.GetScaledValueFromIntOrPercent(limits.MaxSurge, desired, true)
	if unavailable, _ := intstr.GetScaledValueFromIntOrPercent(limits.MaxUnavailable, desired, false); unavailable > 0 {
		return 0
	}
	return min(surge, desired)
}

// HasSwitched reports whether the traffic has left the old Pods.
func (o Overlap) HasSwitched() bool {
	isLive := func(pod *corev1.Pod) bool { return StageOf(pod) != StageReplaced }
	return hasStage(o.New, StageTrial) || !slices.ContainsFunc(o.Old, isLive)
}

// isReady reports whether the new Pods work, and wait for those of another service.
func (o Overlap) isReady() bool { return hasStage(o.New, StageReady) }

func hasStage(pods []*corev1.Pod, stage Stage) bool {
	return slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return StageOf(pod) == stage })
}
