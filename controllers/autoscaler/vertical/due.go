package vertical

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object/addon/vpaapi"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
)

// These durations are Kubernetes' defaults.
const (
	// longLived is the age from which a Pod is updated even if its requests are within the bounds.
	longLived = 12 * time.Hour
	// quickKillSeconds is the default of evictAfterOOMSeconds.
	quickKillSeconds = 10 * 60
	// deferredTimeout is how long a resize may wait for room on its node.
	deferredTimeout = 5 * time.Minute
)

// isDue reports whether a Pod is far enough from the size of wanted to be updated.
func (u *updater) isDue(pod, wanted *corev1.Pod) bool {
	if !u.meetsRequirements(pod, wanted) {
		return false
	}
	if u.needsMoreAfterKill(pod, wanted) {
		return true
	}
	if u.isHeld() {
		return false
	}
	// The age counts from the autoscaler's creation too, because its first hours say little.
	isOld := u.now.Sub(pod.CreationTimestamp.Time) >= longLived && u.now.Sub(u.a.CreationTimestamp.Time) >= longLived
	return u.isOutOfBounds(pod, wanted) || isOld && u.distance(pod, wanted) >= significantChange
}

func (u *updater) isHeld() bool { return u.now.Before(u.holdUntil) }

// direction is positive if wanted requests more of a resource for container i, and negative if it requests less.
func direction(pod, wanted *corev1.Pod, i int, name corev1.ResourceName) int {
	request := wanted.Spec.Containers[i].Resources.Requests[name]
	return request.Cmp(pod.Spec.Containers[i].Resources.Requests[name])
}

// isOutOfBounds reports whether a request is outside the recommendation's bounds, and wanted would bring it closer.
func (u *updater) isOutOfBounds(pod, wanted *corev1.Pod) bool {
	for i, c := range pod.Spec.Containers {
		r := u.a.Status.Recommendation.For(c.Name)
		for name := range r.Target {
			request, d := c.Resources.Requests[name], direction(pod, wanted, i, name)
			if d > 0 && request.Cmp(r.LowerBound[name]) < 0 || d < 0 && request.Cmp(r.UpperBound[name]) > 0 {
				return true
			}
		}
	}
	return false
}

// distance returns by how much the scaled requests of a Pod would change, as a sum of fractions.
func (u *updater) distance(pod, wanted *corev1.Pod) float64 {
	total := func(pod *corev1.Pod) corev1.ResourceList {
		sums := corev1.ResourceList{}
		for _, c := range pod.Spec.Containers {
			for name := range u.a.Status.Recommendation.For(c.Name).Target {
				sum := sums.Name(name, resource.DecimalSI)
				sum.Add(c.Resources.Requests[name])
				sums[name] = *sum
			}
		}
		return sums
	}
	return change(total(pod), total(wanted))
}

// needsMoreAfterKill reports whether a container ran out of memory soon after its start, and wanted has more for it.
// After a longer run, the kill has moved the lower bound instead. Bounds do not count during a hold, so any kill does.
func (u *updater) needsMoreAfterKill(pod, wanted *corev1.Pod) bool {
	quick := time.Duration(ptr.Deref(u.a.Spec.UpdatePolicy.EvictAfterOOMSeconds, quickKillSeconds)) * time.Second
	return slices.ContainsFunc(pod.Status.ContainerStatuses, func(status corev1.ContainerStatus) bool {
		kill := lastKill(&status)
		i := slices.IndexFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == status.Name })
		if kill == nil || i < 0 || direction(pod, wanted, i, corev1.ResourceMemory) <= 0 {
			return false
		}
		isRecent := u.now.Sub(kill.FinishedAt.Time) <= killMaxAge && !kill.FinishedAt.Before(&u.a.CreationTimestamp)
		isQuick := kill.FinishedAt.Sub(kill.StartedAt.Time) < quick
		return (isRecent || status.State.Running == nil) && (isQuick || u.isHeld())
	})
}

// meetsRequirements reports whether the change of one container meets all evictionRequirements.
func (u *updater) meetsRequirements(pod, wanted *corev1.Pod) bool {
	for i := range pod.Spec.Containers {
		isUnmet := func(r vpaapi.EvictionRequirement) bool {
			required := -1
			if r.ChangeRequirement == vpaapi.TargetHigherThanRequests {
				required = 1
			}
			return !slices.ContainsFunc(r.Resources, func(name corev1.ResourceName) bool {
				return direction(pod, wanted, i, name) == required
			})
		}
		if !slices.ContainsFunc(u.a.Spec.UpdatePolicy.EvictionRequirements, isUnmet) {
			return true
		}
	}
	return false
}

// resizeHasFailed reports whether a Pod's node could not apply a resize in time.
func resizeHasFailed(pod *corev1.Pod, now time.Time) bool {
	for _, conditionType := range []corev1.PodConditionType{corev1.PodResizePending, corev1.PodResizeInProgress} {
		c := podstatus.PodCondition(pod, conditionType)
		isLate := c.Reason != "" && now.Sub(c.LastTransitionTime.Time) >= deferredTimeout
		if c.Status == corev1.ConditionTrue && (isLate || c.Reason == corev1.PodReasonInfeasible) {
			return true
		}
	}
	return false
}
