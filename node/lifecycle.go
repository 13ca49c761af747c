package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// minGrace is the minimum time between SIGTERM and SIGKILL, however long preStop took. Same value as in
	// Kubernetes.
	minGrace = 2 * time.Second
	// maxDrain bounds the wait until Services send new connections to other Pods, so that unreachable servers cannot
	// hold up a stop. Draining takes seconds on a node where dozens of processes compete for the CPU.
	maxDrain = 10 * time.Second
)

// runLifecycleHook runs a lifecycle handler. Processes that its command leaves in the background keep running, because
// some hooks start a program that way.
func runLifecycleHook(ctx context.Context, rt runtime.Runtime, h *corev1.LifecycleHandler, t probeTarget) error {
	if h.Exec != nil {
		command := t.expand(h.Exec.Command)
		return runExecProbe(ctx, rt, func() (int, []byte, error) { return rt.Exec(ctx, t.ID, command) })
	}
	if h.HTTPGet != nil {
		return runHTTPHook(ctx, h.HTTPGet, t)
	}
	if h.Sleep == nil {
		return runNetworkProbe(ctx, corev1.ProbeHandler{TCPSocket: h.TCPSocket}, t)
	}
	if !backoff.Sleep(ctx, time.Duration(h.Sleep.Seconds)*time.Second) {
		return context.Cause(ctx)
	}
	return nil
}

// containerToKill is a container instance that must stop.
type containerToKill struct {
	probeTarget
	State       runtime.State
	Message     string // message of the Killing Event
	EventAction string // action of the Killing Event; may be empty
}

// podStopper stops the containers of one Pod. It is safe for concurrent use.
type podStopper struct {
	*workerDeps
	log          *slog.Logger
	uid          types.UID
	overdueStops sync.Map // by container ID, the grace periods that a stop has used up
}

// killContainer stops one container instance gracefully: preStop and SIGTERM share the grace period, and SIGKILL
// follows when the grace period expires.
func (s *podStopper) killContainer(ctx context.Context, pod *corev1.Pod, k containerToKill, grace time.Duration) error {
	s.recorder.Killing(pod, k.Container.Name, k.EventAction, k.Message)
	timeout := grace + runtime.StopSlack
	errTimeout := fmt.Errorf("the engine did not stop container %s within %s", k.Container.Name, timeout)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, errTimeout)
	defer cancel()
	deadline := time.Now().Add(grace)
	if k.State == runtime.Paused {
		if err := s.rt.UnpauseContainer(ctx, k.ID); err != nil {
			return err
		}
	}
	s.runPreStopHook(ctx, pod, k, grace)
	remaining := max(minGrace, time.Until(deadline))
	if seconds := k.Options.StopSeconds; seconds != nil {
		remaining = min(remaining, object.Seconds(*seconds))
	}
	signaledAt := time.Now()
	if err := s.rt.StopContainer(ctx, k.ID, remaining); err != nil {
		return fmt.Errorf("stop container %s: %w", k.Container.Name, err)
	}
	if pod.DeletionTimestamp != nil && time.Since(signaledAt) >= remaining.Truncate(time.Second) {
		s.overdueStops.Store(k.ID, remaining.Round(time.Second))
	}
	return nil
}

// runPreStopHook runs the container's preStop hook, if it has one. The container is stopped even if the hook fails.
func (s *podStopper) runPreStopHook(ctx context.Context, pod *corev1.Pod, k containerToKill, grace time.Duration) {
	if k.Container.Lifecycle == nil || k.Container.Lifecycle.PreStop == nil {
		return
	}
	errTimeout := fmt.Errorf("preStop hook took longer than the grace period of %s", grace)
	ctx, cancel := context.WithTimeoutCause(ctx, grace, errTimeout)
	defer cancel()
	if err := runLifecycleHook(ctx, s.rt, k.Container.Lifecycle.PreStop, k.probeTarget); err != nil {
		s.recorder.Warning(pod, k.Container.Name, "FailedPreStopHook", "PreStopHook failed")
		s.log.Debug("preStop hook failed", "container", k.Container.Name) // err may quote a Secret
	}
}

// drainConnections waits until new connections go to other Pods or are held, and until this Pod has responded to its
// requests. It returns when the containers must have stopped. The wait takes at most half of the grace period, and the
// rest is for the Pod itself. As in Docker, a Compose service gets its whole grace period after the signal.
func (s *podStopper) drainConnections(
	ctx context.Context, pod *corev1.Pod, sandbox runtime.Sandbox, grace time.Duration,
) (deadline time.Time) {
	isCompose := pod.Labels[object.ComposeProjectLabel] != ""
	began, limit := time.Now(), grace/2
	if isCompose {
		limit = grace
	}
	ctx, cancel := context.WithTimeout(ctx, min(limit, maxDrain))
	defer cancel()
	s.routes.Drain(ctx, s.uid)
	s.routes.AwaitRequests(ctx, sandbox, s.rt.Connections)
	if isCompose {
		return time.Now().Add(grace)
	}
	return began.Add(grace)
}

// killContainers stops app containers together, then sidecars one by one in reverse order.
func (s *podStopper) killContainers(
	ctx context.Context, pod *corev1.Pod, toKill []containerToKill, deadline time.Time,
) error {
	var wg sync.WaitGroup
	errs := make([]error, len(toKill))
	for i, k := range toKill {
		if !podstatus.IsSidecar(k.Container) {
			wg.Go(func() { errs[i] = s.killContainer(ctx, pod, k, max(0, time.Until(deadline))) })
		}
	}
	wg.Wait()
	for i, k := range slices.Backward(toKill) {
		if podstatus.IsSidecar(k.Container) && errors.Join(errs...) == nil {
			errs[i] = s.killContainer(ctx, pod, k, max(minGrace, time.Until(deadline)))
		}
	}
	return errors.Join(errs...)
}

// restoreLimits restores a container's limits that were changed manually.
func (w *podWorker) restoreLimits(ctx context.Context, pod *corev1.Pod, c *corev1.Container, id string) error {
	if err := w.rt.RestoreLimits(ctx, id, c); err != nil {
		w.recorder.Warning(pod, c.Name, "FailedRestoreLimits",
			"Resource limits have drifted from the Pod's spec and cannot be restored: "+err.Error())
		return err
	}
	w.recorder.Normal(pod, c.Name, "LimitsRestored",
		"Resource limits had drifted and were restored to the Pod's spec")
	return nil
}
