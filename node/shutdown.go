package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/checkpoint"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/status"
)

// The kubelet's reason and messages for a node shutdown.
const (
	reasonTerminated  = "Terminated"
	messageTerminated = "Pod was terminated in response to imminent node shutdown."
	messageShutdown   = "node is shutting down"
)

// Shutdown stops the Pods of the agent whose Config holds it. The zero value is ready for use.
type Shutdown struct {
	agent atomic.Pointer[agent] // nil until the agent has found its Pods
}

// StopPods prepares the node's shutdown. The node stops being Ready and starts no new Pod. Then its Pods are removed
// from their Services and stopped, each within its grace period. Ordinary Pods stop first, in parallel, and critical
// Pods stop last. The agent must exit afterwards, because it restarts the Pods only on its next start. StopPods does
// nothing if no agent is running.
func (s *Shutdown) StopPods(ctx context.Context) {
	a := s.agent.Load()
	if a == nil {
		return
	}
	start := time.Now()
	a.cfg.Log.Info("the node is shutting down: stopping its Pods", "pods", len(a.allWorkers()))
	var router sync.WaitGroup // meanwhile, it forwards requests to other nodes
	if a.cfg.ShutDownRouter != nil {
		router.Go(func() { a.cfg.ShutDownRouter(ctx) })
	}
	a.deps.shuttingDown.Store(true)
	a.mu.Lock()
	a.state.Shutdown = true
	a.mu.Unlock()
	a.reportNodeStatus(status.Urgent)
	a.releaseWorkers()
	for _, group := range shutdownOrder(a.allWorkers()) {
		stopPodsForShutdown(ctx, group)
	}
	router.Wait()
	a.cfg.Log.Info("ready for node shutdown", "took", time.Since(start).Round(time.Second))
}

// shutdownOrder returns the groups of Pods that stop together: the ordinary ones, and then the critical ones.
func shutdownOrder(workers []*podWorker) [][]*podWorker {
	var ordinary, critical []*podWorker
	for _, w := range workers {
		if eviction.IsCritical(w.snapshot()) {
			critical = append(critical, w)
		} else {
			ordinary = append(ordinary, w)
		}
	}
	return [][]*podWorker{ordinary, critical}
}

// stopPodsForShutdown stops the workers' Pods together. It waits until they have stopped, or until a timeout expires.
func stopPodsForShutdown(ctx context.Context, workers []*podWorker) {
	var longest time.Duration
	for _, w := range workers {
		longest = max(longest, desiredState{Pod: w.snapshot()}.gracePeriod())
		w.post(func(in *inbox) { in.shutdown = true })
	}
	ctx, cancel := context.WithTimeout(ctx, maxDrain+longest+runtime.StopSlack)
	defer cancel()
	for _, w := range workers {
		select {
		case <-w.shutdownDone:
		case <-ctx.Done():
			if !wakeup.IsClosed(w.shutdownDone) {
				w.log.Warn("pod did not stop before node shutdown")
			}
		}
	}
}

// handleShutdown accepts the request to stop for the node's shutdown.
func (w *podWorker) handleShutdown() {
	o := w.observed
	if o.ShuttingDown {
		return
	}
	o.ShuttingDown = true
	w.retryAt = time.Time{}
	if o.anyAlive() && failsAtShutdown(w.desired.Pod) && !w.desired.terminating() {
		w.handleEviction(checkpoint.Eviction{
			Reason:      reasonTerminated,
			Message:     messageTerminated,
			Grace:       w.desired.gracePeriod(),
			DisruptedAt: o.Now,
		})
	}
}

// markShutdownDone tells stopPodsForShutdown that all of the Pod's containers have stopped.
func (w *podWorker) markShutdownDone() {
	if !wakeup.IsClosed(w.shutdownDone) {
		close(w.shutdownDone)
	}
}

// withdrawEndpoints waits until the other nodes know that the Pod is not Ready. The grace period begins afterwards.
func (s *podStopper) withdrawEndpoints(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxDrain)
	defer cancel()
	s.routes.Withdraw(ctx, s.uid)
}

// failsAtShutdown reports whether a shutdown terminates a running Pod as Failed. If the exit code decided the phase
// instead, a Job whose program exits with 0 on SIGTERM would count as complete.
func failsAtShutdown(pod *corev1.Pod) bool {
	return pod.Spec.RestartPolicy == corev1.RestartPolicyNever ||
		pod.Spec.RestartPolicy == corev1.RestartPolicyOnFailure && metav1.GetControllerOfNoCopy(pod) != nil
}

// nextShutdownAction returns the next action for a Pod on a node that is shutting down. The sandbox stays: stopping it
// would release the Pod's PersistentVolumeClaims. The Pod needs its claims after the reboot even if no server responds.
func nextShutdownAction(d desiredState, o *observedState) action {
	if o.anyAlive() {
		return action{Verb: killPod, Grace: d.gracePeriod()}
	}
	return action{Verb: idle}
}
