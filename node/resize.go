package node

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcehelper "k8s.io/component-helpers/resource"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/times"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// A container has three sizes: the requested size from the server, the size that the node has allocated, and the actual
// size. desired.Pod always has the allocated size, so a resize that does not fit only sets a condition.

// resizeRetryInterval is how often a deferred resize is retried.
const resizeRetryInterval = 5 * time.Second

// pendingResize is a resize that does not fit on the node. The zero value is none.
type pendingResize struct {
	Pod     *corev1.Pod // the Pod with the requested size
	Reason  string
	Message string
}

// resized reports whether any container's CPU or memory differs between two versions of a Pod.
func resized(before, after *corev1.Pod) bool {
	for c := range containers(after) {
		old := findContainer(before, c.Name)
		if old != nil && len(podspec.ResizedResources(old.Resources, c.Resources)) > 0 {
			return true
		}
	}
	return false
}

// checkResizeFits returns why a Pod cannot grow from before to after alongside the node's other Pods, or the zero value
// if it fits.
func checkResizeFits(before, after *corev1.Pod, others []*corev1.Pod, allocatable corev1.ResourceList) pendingResize {
	requests := func(pod *corev1.Pod) corev1.ResourceList {
		return resourcehelper.PodRequests(pod, resourcehelper.PodResourcesOptions{})
	}
	var pending pendingResize
	for _, name := range podspec.ResizableResources() {
		wanted, total := requests(after)[name], allocatable[name]
		if wanted.Cmp(requests(before)[name]) <= 0 {
			continue
		}
		if wanted.Cmp(total) > 0 {
			message := fmt.Sprintf("the Pod requests %s of %s, but the node has only %s", &wanted, name, &total)
			return pendingResize{Pod: after, Reason: corev1.PodReasonInfeasible, Message: message}
		}
		free := total.DeepCopy()
		for _, pod := range others {
			free.Sub(requests(pod)[name])
		}
		if wanted.Cmp(free) > 0 {
			message := fmt.Sprintf("the Pod requests %s of %s, but only %s is free on the node", &wanted, name, &free)
			pending = pendingResize{Pod: after, Reason: corev1.PodReasonDeferred, Message: message}
		}
	}
	return pending
}

// allocate returns the desired state for a Pod from a server. If the Pod's new size does not fit on the node, the
// result keeps the current size.
func (w *podWorker) allocate(pod *corev1.Pod) desiredState {
	current := w.desired.Pod
	if !resized(current, pod) {
		return desiredState{Pod: pod}
	}
	w.allocating.Lock()
	defer w.allocating.Unlock()
	var others []*corev1.Pod
	for _, other := range w.workers() {
		if snapshot := other.snapshot(); other != w && !podstatus.PodFinished(snapshot) {
			others = append(others, snapshot)
		}
	}
	if pending := checkResizeFits(current, pod, others, w.allocatable); pending.Pod != nil {
		if pending.Reason != w.desired.PendingResize.Reason {
			w.recorder.Warning(pod, "", "Resize"+pending.Reason, "Pod cannot be resized: "+pending.Message)
		}
		return desiredState{Pod: podspec.WithSizesOf(pod, current), PendingResize: pending}
	}
	w.recorder.Normal(pod, "", "ResizeStarted", "Pod resize started")
	w.filesStale = true // downwardAPI volumes may show the resources
	w.retryAt = time.Time{}
	w.observed.ResizeError = ""
	w.mu.Lock()
	defer w.mu.Unlock()
	snapshot := *pod
	snapshot.Status = w.pod.Status
	w.pod = &snapshot // the next worker that allocates must see the new size
	return desiredState{Pod: pod}
}

// retryResize checks for capacity again if a resize is pending.
func (w *podWorker) retryResize() {
	if pod := w.desired.PendingResize.Pod; pod != nil && !w.desired.terminating() {
		w.desired = w.allocate(pod)
	}
}

// sizeDiffers reports whether a container instance's CPU or memory differs from c's.
func (inst *containerInstance) sizeDiffers(c *corev1.Container) bool {
	return inst.Resources != nil && len(podspec.ResizedResources(*inst.Resources, c.Resources)) > 0
}

// resizable reports whether a container instance differs from c only in ways that need no restart.
func (inst *containerInstance) resizable(c *corev1.Container) bool {
	return inst.Resources != nil && !podspec.ResizeRestarts(c, *inst.Resources) &&
		inst.SpecHash == runtime.ContainerHash(podspec.WithSize(c, *inst.Resources))
}

// awaitingResize returns a running container instance that has not been resized to its spec yet, or nil if there is
// none.
func (o *observedState) awaitingResize(pod *corev1.Pod) *containerInstance {
	for c := range containers(pod) {
		if last := o.latest(c.Name); last.alive() && !last.awaitsRelist() && last.sizeDiffers(c) {
			return last
		}
	}
	return nil
}

// nextLimitsAction returns the action that gives a running container the limits of its spec. If all containers have the
// right limits, it returns the idle action wait.
func nextLimitsAction(d desiredState, o *observedState, wait action) action {
	if a := o.awaitingResize(d.Pod); a != nil {
		return action{Verb: resizeContainer, Container: a.Name, ID: a.ID}
	}
	if a := o.withDriftedLimits(d.Pod); a != nil {
		return action{Verb: restoreLimits, Container: a.Name, ID: a.ID}
	}
	if d.PendingResize.Reason == corev1.PodReasonDeferred {
		wait.WakeAt = times.Sooner(wait.WakeAt, o.Now.Add(resizeRetryInterval))
	}
	return wait
}

// resizeContainer gives a running container the CPU and memory of its spec.
func (w *podWorker) resizeContainer(
	ctx context.Context, pod *corev1.Pod, c *corev1.Container, id string,
) (effect, error) {
	err := w.rt.Resize(ctx, id, c)
	if err == nil {
		w.recorder.Normal(pod, c.Name, "ResizeCompleted", "Container resized in place")
		return func(o *observedState) {
			o.ResizeError = ""
			w.waitForRelist()
		}, nil
	}
	if cause := cancellationCause(ctx, err); cause != nil {
		return nil, cause
	}
	w.recorder.Warning(pod, c.Name, "ResizeError", "Error: "+err.Error())
	return func(o *observedState) {
		o.ResizeError = err.Error()
		w.retryLater()
	}, err
}

// fillResources reports the resources allocated to a container, and the actual resources of its newest instance.
func fillResources(s *corev1.ContainerStatus, c *corev1.Container, last *containerInstance) {
	if r := last.Resources; r != nil && len(r.Requests)+len(r.Limits) > 0 {
		s.AllocatedResources = c.Resources.Requests
		s.Resources = r
	}
}

// resizeConditions returns the conditions that a Pod has while a resize is not complete.
func resizeConditions(d desiredState, o *observedState) (list []corev1.PodCondition) {
	if d.PendingResize.Pod != nil && !podFinished(d, o) {
		list = append(list, corev1.PodCondition{
			Type:    corev1.PodResizePending,
			Status:  corev1.ConditionTrue,
			Reason:  d.PendingResize.Reason,
			Message: d.PendingResize.Message,
		})
	}
	if o.awaitingResize(d.Pod) != nil {
		c := corev1.PodCondition{Type: corev1.PodResizeInProgress, Status: corev1.ConditionTrue}
		if o.ResizeError != "" {
			c.Reason, c.Message = corev1.PodReasonError, o.ResizeError
		}
		list = append(list, c)
	}
	return list
}
