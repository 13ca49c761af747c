package cutover

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/internal/object/uptime"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// project holds the decisions about the Pods of one project.
type project struct {
	state.Reader
	now    time.Time
	stages map[state.Key]podcontrol.Stage // of the Pods of its Overlaps
	again  time.Duration                  // until a decision may change by itself; 0 for never
}

// decide chooses the stages. The services that have not switched do so together, once the new Pods of each work. Those
// that have switched go back together if one stops working, and release their old Pods together.
func (p *project) decide(overlaps []podcontrol.Overlap) {
	var waiting, switched []podcontrol.Overlap
	for _, o := range overlaps {
		if o.HasSwitched() {
			switched = append(switched, o)
		} else {
			waiting = append(waiting, o)
		}
	}
	delaysSwitch := func(o podcontrol.Overlap) bool { return !p.works(o) && !o.StartsAfterSwitch(p) }
	if !all(switched, p.works) {
		waiting, switched = overlaps, nil
	}
	if !slices.ContainsFunc(waiting, delaysSwitch) {
		switched = append(switched, slices.DeleteFunc(slices.Clone(waiting), not(p.works))...)
		waiting = slices.DeleteFunc(waiting, p.works)
	}

	for _, o := range waiting {
		p.keepOld(o)
	}
	stage := podcontrol.StageTrial
	if all(switched, p.isAvailable) {
		stage = podcontrol.StageDone
	}
	for _, o := range switched {
		p.switchToNew(o, stage)
	}
}

// keepOld gives a service's traffic to its old Pods.
func (p *project) keepOld(o podcontrol.Overlap) {
	p.set(o.New, podcontrol.StageStarting)
	if p.works(o) {
		p.set(o.New, podcontrol.StageReady)
	}
	if all(o.Old, podcontrol.IsStandby) { // otherwise those of a later commit serve
		p.set(o.Old, "")
	}
}

// switchToNew gives a service's traffic to its new Pods. If it is updated in batches, the old ones keep their share.
func (p *project) switchToNew(o podcontrol.Overlap, stage podcontrol.Stage) {
	p.set(o.New, stage)
	if o.FirstBatch >= int(ptr.Deref(o.Deployment.Spec.Replicas, 1)) {
		p.set(o.Old, podcontrol.StageReplaced)
	}
}

func (p *project) set(pods []*corev1.Pod, stage podcontrol.Stage) {
	for _, pod := range pods {
		p.stages[state.KeyOf(pod)] = stage
	}
}

// stageOf returns the stage that a Pod should have. The cutover is over for one that has no old Pods to wait for.
func (p *project) stageOf(pod *corev1.Pod) podcontrol.Stage {
	if stage, isDecided := p.stages[state.KeyOf(pod)]; isDecided {
		return stage
	}
	stage := podcontrol.StageOf(pod)
	isOpen := stage != "" && stage != podcontrol.StageDone
	if isOpen && podcontrol.Active(pod) && podcontrol.HasNewestTemplate(p, pod) {
		return podcontrol.StageDone
	}
	return stage
}

// works reports whether a service's new Pods can take its traffic.
func (p *project) works(o podcontrol.Overlap) bool {
	oldPorts := podcontrol.OldPorts(p, o.Deployment)
	return hasFirstBatch(o, func(pod *corev1.Pod) bool {
		mayCrashAgain := hasExited(pod) && listening.JustOpened(pod)
		hasFailedCommit := responses.IsFailing(pod) && tables.FailedRevision(p, pod.Namespace) != nil
		isUntried := len(oldPorts) == 0 && uptime.JustStarted(pod)
		if !podcontrol.Healthy(pod) || mayCrashAgain || hasFailedCommit || isUntried {
			return false
		}
		wait := podcontrol.AwaitedPortOf(p, pod, oldPorts, p.now).Wait
		p.again = engine.Sooner(p.again, wait)
		return wait == 0
	})
}

// isAvailable reports whether a service's new Pods have passed their trial.
func (p *project) isAvailable(o podcontrol.Overlap) bool {
	minReady := time.Duration(o.Deployment.Spec.MinReadySeconds) * time.Second
	var proven podcontrol.ProvenTemplates
	return hasFirstBatch(o, func(pod *corev1.Pod) bool {
		wait, ready := proven.AvailableByItselfIn(p, pod, minReady, p.now)
		p.again = engine.Sooner(p.again, wait)
		return ready && wait == 0
	})
}

// hasFirstBatch reports whether enough new Pods meet a condition.
func hasFirstBatch(o podcontrol.Overlap, meets func(*corev1.Pod) bool) bool {
	return len(slices.DeleteFunc(slices.Clone(o.New), not(meets))) >= o.FirstBatch
}

func hasExited(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool {
		return s.State.Terminated != nil || s.LastTerminationState.Terminated != nil
	})
}

func all[T any](items []T, meets func(T) bool) bool { return !slices.ContainsFunc(items, not(meets)) }

func not[T any](meets func(T) bool) func(T) bool { return func(item T) bool { return !meets(item) } }
