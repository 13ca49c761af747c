package podcontrol

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/internal/object/uptime"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// AvailableIn returns how long until a ready Pod is available: 0 if it is. It returns false if the Pod is not ready.
// For a Pod that has just started or is unproven, the time is an estimate: only a change of the Pod ends the wait.
func AvailableIn(pod *corev1.Pod, minReady time.Duration, now time.Time) (time.Duration, bool) {
	wait, ready := minReadyIn(pod, minReady, now)
	if ready && (uptime.JustStarted(pod) || responses.IsUnproven(pod)) {
		wait = max(wait, uptime.Minimum)
	}
	return wait, ready
}

// minReadyIn is the part of AvailableIn that Kubernetes defines.
func minReadyIn(pod *corev1.Pod, minReady time.Duration, now time.Time) (time.Duration, bool) {
	ready := podstatus.PodCondition(pod, corev1.PodReady)
	if ready.Status != corev1.ConditionTrue {
		return 0, false
	}
	if minReady == 0 { // The node's clock may be ahead.
		return 0, true
	}
	return max(ready.LastTransitionTime.Add(minReady).Sub(now), 0), true
}

// ProvenTemplates caches which templates of one owner have a Pod that has stayed up. The zero value is ready to use.
type ProvenTemplates struct {
	revisions map[string]bool // by RevisionOf, which is "" for all Pods of a ReplicaSet; nil until it is needed
	oldPorts  *[]int32        // the result of OldPorts; nil until it is needed
}

// AvailableIn is like the function AvailableIn, for the steps of a rollout. They do not wait for the first start of a
// Pod whose template is proven, so that the delay does not grow with their number. But they wait until a new Pod
// listens on the ports of the old ones, and has passed its listening.Trial and its project's cutover. A status must not
// use it.
func (t *ProvenTemplates) AvailableIn(
	r state.Reader, pod *corev1.Pod, minReady time.Duration, now time.Time,
) (time.Duration, bool) {
	if isInCutover(r, pod) {
		return 0, false
	}
	return t.AvailableByItselfIn(r, pod, minReady, now)
}

// AvailableByItselfIn is like AvailableIn, but ignores the cutover.
func (t *ProvenTemplates) AvailableByItselfIn(
	r state.Reader, pod *corev1.Pod, minReady time.Duration, now time.Time,
) (time.Duration, bool) {
	if hasCrashedBesideOldPods(r, pod) {
		minReady = max(minReady, trialAfterCrash)
	}
	isFirstStart := uptime.JustStarted(pod) && MaxRestarts(pod) == 0
	wait, ready := AvailableIn(pod, minReady, now)
	if isFirstStart && !responses.IsUnproven(pod) && t.hasTemplateOf(r, pod) {
		wait, ready = minReadyIn(pod, minReady, now)
	}
	if ready && listening.JustOpened(pod) {
		wait = max(wait, listening.Trial)
	}
	if ready && wait == 0 {
		wait = t.AwaitedPort(r, pod, now).Wait
	}
	return wait, ready
}

// trialAfterCrash is how long a new container that has already crashed must stay ready. On a busy node, a server can
// listen for longer than listening.Trial before it fails to load its application again.
const trialAfterCrash = 30 * time.Second

// hasCrashedBesideOldPods reports whether the new Pod of a Compose service has restarted while old ones still serve.
func hasCrashedBesideOldPods(r state.Reader, pod *corev1.Pod) bool {
	if MaxRestarts(pod) == 0 || tables.ProjectName(pod) == "" {
		return false
	}
	creator, workload := tables.Owners(r, pod)
	return workload != nil && object.IsUpToDate(workload, creator, pod) && len(OldPorts(r, workload)) > 0
}

// AwaitedPort returns the port that a ready Pod must open before its rollout goes on.
func (t *ProvenTemplates) AwaitedPort(r state.Reader, pod *corev1.Pod, now time.Time) AwaitedPort {
	if t.oldPorts != nil && len(*t.oldPorts) == 0 {
		return AwaitedPort{}
	}
	creator, workload := tables.Owners(r, pod)
	if workload == nil {
		return AwaitedPort{}
	}
	if t.oldPorts == nil {
		t.oldPorts = new(OldPorts(r, workload))
	}
	// After two quick commits, a Compose service must keep the container that serves, not the newer one.
	if !object.IsUpToDate(workload, creator, pod) && tables.ProjectName(pod) == "" {
		return AwaitedPort{}
	}
	return AwaitedPortOf(r, pod, *t.oldPorts, now)
}

func (t *ProvenTemplates) hasTemplateOf(r state.Reader, pod *corev1.Pod) bool {
	owner := metav1.GetControllerOfNoCopy(pod)
	if t.revisions == nil && owner != nil {
		t.revisions = map[string]bool{}
		for sibling := range state.ListBy(r, tables.PodsByOwner, string(owner.UID)) {
			if Healthy(sibling) && !uptime.JustStarted(sibling) && !responses.IsUnproven(sibling) {
				t.revisions[RevisionOf(sibling)] = true
			}
		}
	}
	return t.revisions[RevisionOf(pod)]
}
