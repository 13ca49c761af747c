package node

import (
	"context"
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// This file holds the agent's part of the Docker option restartInPlace. Several instances then share one container.

// key identifies an instance among those of its container.
func (inst *containerInstance) key() string {
	if !inst.Restarted {
		return inst.ID
	}
	return inst.ID + "/" + strconv.Itoa(inst.Attempt)
}

// restartable returns the instance whose container runs the next one, or nil if that needs a new container.
func restartable(pod *corev1.Pod, o *observedState, c *corev1.Container) *containerInstance {
	last := o.latest(c.Name)
	if last == nil || !dockeropts.RestartsInPlace(pod) || last.Lost || specChanged(last, c) {
		return nil
	}
	neverStarted := last.State == runtime.Created && !last.Restarted
	needsNewImage := last.ID != "" && last.ID == o.container(c.Name).Unrestartable
	if neverStarted || needsNewImage || last.alive() {
		return nil
	}
	return last
}

// nextNetworkResetAction gives a Pod a new network namespace after the exit of its first container, if that one can
// change the old namespace. The other containers lose their network immediately: it may have been their VPN.
func nextNetworkResetAction(d desiredState, o *observedState) (a action, ok bool) {
	if !dockeropts.RestartsInPlace(d.Pod) || d.Pod.Spec.HostNetwork {
		return action{}, false
	}
	owner := runtime.FirstContainer(d.Pod)
	last := o.latest(owner.Name)
	switch {
	case !runtime.CanChangeNetwork(owner) || last == nil || last.State != runtime.Exited || last.failedStart():
	case o.inCurrentSandbox(last) && willRestart(d, o, owner, last):
		return action{Verb: disconnectSandbox, Container: owner.Name, Attempt: last.Attempt}, true
	case o.causedDisconnect(last) && o.anyAlive():
		return action{Verb: killPod, Grace: d.gracePeriod()}, true
	}
	return action{}, false
}

// causedDisconnect reports whether the agent has stopped the sandbox because an instance had exited.
func (o *observedState) causedDisconnect(inst *containerInstance) bool {
	return o.container(inst.Name).DisconnectFor == inst.Attempt+1
}

// prepareDisconnect returns the step for the action disconnectSandbox.
func (w *podWorker) prepareDisconnect(a action) func(context.Context) (effect, error) {
	sandbox := w.observed.Sandbox
	w.observed.container(a.Container).DisconnectFor = a.Attempt + 1
	return w.thenRelist(func(ctx context.Context) error {
		ctx, cancel := context.WithTimeoutCause(ctx, runtime.CallTimeout, runtime.ErrTimeout)
		defer cancel()
		return w.rt.DisconnectSandbox(ctx, sandbox)
	})
}
