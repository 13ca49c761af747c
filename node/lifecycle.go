package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/object"
)

const (
	// minGrace is the minimum time between SIGTERM and SIGKILL, however long preStop took. Same value as in Kubernetes.
	minGrace = 2 * time.Second
	// maxDrain bounds the wait until Services send new connections to other Pods, so that unreachable servers cannot
	// hold up a stop. Draining takes seconds on a node where dozens of processes compete for the CPU.
	maxDrain = 10 * time.Second
	// stopSlack is how long beyond the grace period the engine may take before the call is cancelled and retried.
	stopSlack = 30 * time.Second
)

// hook runs a lifecycle handler. Processes that its command leaves in the background keep running, because some hooks
// start a program that way.
func hook(ctx context.Context, rt runtime.Runtime, h *corev1.LifecycleHandler, t target) error {
	if h.Exec != nil {
		return checkExec(ctx, rt, func() (int, []byte, error) { return rt.Exec(ctx, t.ID, h.Exec.Command) })
	}
	if h.HTTPGet != nil {
		return callHook(ctx, h.HTTPGet, t)
	}
	if h.Sleep == nil {
		return check(ctx, corev1.ProbeHandler{TCPSocket: h.TCPSocket}, t)
	}
	if !pause(ctx, time.Duration(h.Sleep.Seconds)*time.Second) {
		return context.Cause(ctx)
	}
	return nil
}

// victim is an attempt that must stop.
type victim struct {
	target
	State   runtime.State
	Message string // of the Killing event
}

// stop ends one attempt gracefully: preStop and SIGTERM share the grace period, SIGKILL comes after it.
func (w *worker) stop(ctx context.Context, pod *corev1.Pod, v victim, grace time.Duration) error {
	w.recorder.normal(pod, v.Container.Name, "Killing", v.Message)
	most := grace + stopSlack
	tooLong := fmt.Errorf("the engine did not stop container %s within %s", v.Container.Name, most)
	ctx, cancel := context.WithTimeoutCause(ctx, most, tooLong)
	defer cancel()
	deadline := time.Now().Add(grace)
	if v.State == runtime.Paused {
		if err := w.rt.UnpauseContainer(ctx, v.ID); err != nil {
			return err
		}
	}
	w.preStop(ctx, pod, v, grace)
	if err := w.rt.StopContainer(ctx, v.ID, max(minGrace, time.Until(deadline))); err != nil {
		return fmt.Errorf("stop container %s: %w", v.Container.Name, err)
	}
	return nil
}

// preStop runs the hook, if there is one. The container is stopped even if the hook fails.
func (w *worker) preStop(ctx context.Context, pod *corev1.Pod, v victim, grace time.Duration) {
	if v.Container.Lifecycle == nil || v.Container.Lifecycle.PreStop == nil {
		return
	}
	tooLong := fmt.Errorf("preStop hook took longer than the grace period of %s", grace)
	ctx, cancel := context.WithTimeoutCause(ctx, grace, tooLong)
	defer cancel()
	if err := hook(ctx, w.rt, v.Container.Lifecycle.PreStop, v.target); err != nil {
		w.recorder.warning(pod, v.Container.Name, "FailedPreStopHook", "PreStopHook failed")
		w.log.Debug("preStop hook failed", "container", v.Container.Name, "err", err)
	}
}

// drain waits until Services send new connections to other Pods, before this one stops listening. It takes at most half
// of the grace period; the rest is for the Pod itself.
func (w *worker) drain(ctx context.Context, grace time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, min(grace/2, maxDrain))
	defer cancel()
	w.routes.Drain(ctx, w.ref.UID)
}

// stopAll ends all containers within one grace period: app containers together, then sidecars one by one in reverse
// order.
func (w *worker) stopAll(ctx context.Context, pod *corev1.Pod, victims []victim, grace time.Duration) error {
	deadline := time.Now().Add(grace)
	w.drain(ctx, grace)
	var wg sync.WaitGroup
	errs := make([]error, len(victims))
	for i, v := range victims {
		if !object.Sidecar(v.Container) {
			wg.Go(func() { errs[i] = w.stop(ctx, pod, v, max(0, time.Until(deadline))) })
		}
	}
	wg.Wait()
	for i, v := range slices.Backward(victims) {
		if object.Sidecar(v.Container) && errors.Join(errs...) == nil {
			errs[i] = w.stop(ctx, pod, v, max(minGrace, time.Until(deadline)))
		}
	}
	return errors.Join(errs...)
}

// restoreLimits restores a container's limits that were changed by hand.
func (w *worker) restoreLimits(ctx context.Context, pod *corev1.Pod, c *corev1.Container, id string) error {
	if err := w.rt.RestoreLimits(ctx, id, c); err != nil {
		w.recorder.warning(pod, c.Name, "FailedRestoreLimits",
			"Limits were changed by hand and cannot be set back: "+err.Error())
		return err
	}
	w.recorder.normal(pod, c.Name, "LimitsRestored",
		"Limits were changed by hand: they are again what the Pod's spec says")
	return nil
}
