package node

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcehelper "k8s.io/component-helpers/resource"

	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/object"
)

// A container has three sizes: the one that the server asks for, the one that the node has found room for, and the one
// in force. desired.Pod always has the second, so a resize without room affects nothing but a condition.

// roomRetry is how often a resize that waits for room is tried again.
const roomRetry = 5 * time.Second

// pendingResize is a resize for which the node has no room. The zero value is none.
type pendingResize struct {
	Pod     *corev1.Pod // as the server wants it
	Reason  string
	Message string
}

// resized reports whether any container's cpu or memory differs between two versions of a Pod.
func resized(before, after *corev1.Pod) bool {
	for c := range containers(after) {
		old := containerOf(before, c.Name)
		if old != nil && len(object.ResizedResources(old.Resources, c.Resources)) > 0 {
			return true
		}
	}
	return false
}

// lackOfRoom returns why a Pod cannot grow from before to after next to the node's other Pods, zero if it can.
func lackOfRoom(before, after *corev1.Pod, others []*corev1.Pod, allocatable corev1.ResourceList) pendingResize {
	requests := func(pod *corev1.Pod) corev1.ResourceList {
		return resourcehelper.PodRequests(pod, resourcehelper.PodResourcesOptions{})
	}
	var lack pendingResize
	for _, name := range object.Resizable() {
		wanted, all := requests(after)[name], allocatable[name]
		if wanted.Cmp(requests(before)[name]) <= 0 {
			continue
		}
		if wanted.Cmp(all) > 0 {
			message := fmt.Sprintf("the Pod requests %s of %s, and the node has only %s", &wanted, name, &all)
			return pendingResize{Pod: after, Reason: corev1.PodReasonInfeasible, Message: message}
		}
		free := all.DeepCopy()
		for _, pod := range others {
			free.Sub(requests(pod)[name])
		}
		if wanted.Cmp(free) > 0 {
			message := fmt.Sprintf("the Pod requests %s of %s, and other Pods leave only %s", &wanted, name, &free)
			lack = pendingResize{Pod: after, Reason: corev1.PodReasonDeferred, Message: message}
		}
	}
	return lack
}

// allocate returns the desired state for a Pod from a server. If the node has no room for the Pod's new size, the
// result keeps the present one.
func (w *worker) allocate(pod *corev1.Pod) desired {
	present := w.desired.Pod
	if !resized(present, pod) {
		return desired{Pod: pod}
	}
	w.allocating.Lock()
	defer w.allocating.Unlock()
	var others []*corev1.Pod
	for _, other := range w.workers() {
		if shown := other.snapshot(); other != w && !object.PodFinished(shown) {
			others = append(others, shown)
		}
	}
	if lack := lackOfRoom(present, pod, others, w.allocatable); lack.Pod != nil {
		if lack.Reason != w.desired.Pending.Reason {
			w.recorder.warning(pod, "", "Resize"+lack.Reason, "Pod is not resized: "+lack.Message)
		}
		return desired{Pod: object.WithSizesOf(pod, present), Pending: lack}
	}
	w.recorder.normal(pod, "", "ResizeStarted", "Pod resize started")
	w.stale = true // downwardAPI volumes may show the resources
	w.retry = time.Time{}
	w.known.ResizeError = ""
	w.mu.Lock()
	defer w.mu.Unlock()
	shown := *pod
	shown.Status = w.pod.Status
	w.pod = &shown // the next worker that allocates must see the new size
	return desired{Pod: pod}
}

// retryResize looks for room again if a resize is pending.
func (w *worker) retryResize() {
	if pod := w.desired.Pending.Pod; pod != nil && !w.desired.stop() {
		w.desired = w.allocate(pod)
	}
}

// hasOtherSize reports whether an attempt's cpu or memory differs from c's.
func (a *attempt) hasOtherSize(c *corev1.Container) bool {
	return a.Resources != nil && len(object.ResizedResources(*a.Resources, c.Resources)) > 0
}

// resizable reports whether an attempt differs from c only in ways that need no restart.
func (a *attempt) resizable(c *corev1.Container) bool {
	return a.Resources != nil && !object.ResizeRestarts(c, *a.Resources) &&
		a.SpecHash == runtime.ContainerHash(object.WithSize(c, *a.Resources))
}

// unresized returns a running attempt that does not have its container's size yet, nil if there is none.
func (o *observed) unresized(pod *corev1.Pod) *attempt {
	for c := range containers(pod) {
		if last := o.latest(c.Name); last.alive() && !last.unseen() && last.hasOtherSize(c) {
			return last
		}
	}
	return nil
}

// nextLimits returns the action that gives a running container the limits of its spec. If all have them, it returns
// wait, which is an idle action.
func nextLimits(d desired, o *observed, wait action) action {
	if a := o.unresized(d.Pod); a != nil {
		return action{Verb: resize, Container: a.Name, ID: a.ID}
	}
	if a := o.altered(d.Pod); a != nil {
		return action{Verb: relimit, Container: a.Name, ID: a.ID}
	}
	if d.Pending.Reason == corev1.PodReasonDeferred {
		wait.Again = earlier(wait.Again, o.Now.Add(roomRetry))
	}
	return wait
}

// resize gives a running container the cpu and memory of its spec.
func (w *worker) resize(ctx context.Context, pod *corev1.Pod, c *corev1.Container, id string) (effect, error) {
	err := w.rt.Resize(ctx, id, c)
	if err == nil {
		w.recorder.normal(pod, c.Name, "ResizeCompleted", "Container resized in place")
		return func(o *observed) {
			o.ResizeError = ""
			w.lookFirst()
		}, nil
	}
	if stopped := cancelled(ctx, err); stopped != nil {
		return nil, stopped
	}
	w.recorder.warning(pod, c.Name, "ResizeError", "Error: "+err.Error())
	return func(o *observed) {
		o.ResizeError = err.Error()
		w.retryLater()
	}, err
}

// fillResources reports the resources that are set aside for a container, and those in force for its newest attempt.
func fillResources(s *corev1.ContainerStatus, c *corev1.Container, last *attempt) {
	if r := last.Resources; r != nil && len(r.Requests)+len(r.Limits) > 0 {
		s.AllocatedResources = c.Resources.Requests
		s.Resources = r
	}
}

// resizeConditions returns the conditions that a Pod has while a resize is not complete.
func resizeConditions(d desired, o *observed) (list []corev1.PodCondition) {
	if d.Pending.Pod != nil && !finished(d, o) {
		list = append(list, corev1.PodCondition{
			Type:    corev1.PodResizePending,
			Status:  corev1.ConditionTrue,
			Reason:  d.Pending.Reason,
			Message: d.Pending.Message,
		})
	}
	if o.unresized(d.Pod) != nil {
		c := corev1.PodCondition{Type: corev1.PodResizeInProgress, Status: corev1.ConditionTrue}
		if o.ResizeError != "" {
			c.Reason, c.Message = corev1.PodReasonError, o.ResizeError
		}
		list = append(list, c)
	}
	return list
}
