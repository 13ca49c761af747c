package node

import (
	"context"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// stopCheckInterval is short, because it adds to a Pod's downtime.
const stopCheckInterval = 20 * time.Millisecond

// stoppedClaims holds the claims whose Pods are stopped for a copy. It is only in memory, so the Pods also start
// again if the agent restarts.
type stoppedClaims struct {
	claims sync.Map // has a *types.NamespacedName as the key for each stop, so that none ends another
}

func (s *stoppedClaims) includeClaimOf(pod *corev1.Pod) bool {
	for claim := range s.claims.Range {
		if provision.UsesClaim(pod, *claim.(*types.NamespacedName)) {
			return true
		}
	}
	return false
}

// stopPodsForCopy implements hook.Agent.StopPods.
func (a *agent) stopPodsForCopy(ctx context.Context, claim types.NamespacedName) (restart func(), err error) {
	users := func() []*podWorker {
		return slices.DeleteFunc(a.allWorkers(), func(w *podWorker) bool {
			return !provision.UsesClaim(w.snapshot(), claim)
		})
	}
	wakeUsers := func() {
		for _, w := range users() {
			w.wake.Send()
		}
	}
	restart = sync.OnceFunc(func() {
		a.deps.stoppedClaims.claims.Delete(&claim)
		wakeUsers()
	})
	a.deps.stoppedClaims.claims.Store(&claim, nil)
	wakeUsers()
	for slices.ContainsFunc(users(), func(w *podWorker) bool { return !w.stoppedForCopy.Load() }) {
		if !backoff.Sleep(ctx, stopCheckInterval) {
			restart()
			return nil, context.Cause(ctx)
		}
	}
	return restart, nil
}

// checkCopyStop finds out whether a task needs the Pod to be stopped.
func (w *podWorker) checkCopyStop() {
	w.stoppedForCopy.Store(false) // first, so that the next task cannot rely on a stop that is ending
	w.observed.CopyStop = w.stoppedClaims.includeClaimOf(w.desired.Pod)
}

// prepareCopyStop returns the step that stops the Pod for a copy. The task may end while the Pod's connections drain.
// The Pod is then Ready again and gets new requests, so its containers must keep running.
func (w *podWorker) prepareCopyStop(grace time.Duration) func(context.Context) (effect, error) {
	pod, sandbox, toKill := w.desired.Pod, w.observed.Sandbox, w.containersToKill()
	stoppedEarlier := w.observed.StoppedForCopy
	w.recordCopyStop(toKill)
	return func(ctx context.Context) (effect, error) {
		w.stopper.withdrawEndpoints(ctx)
		deadline := w.stopper.drainConnections(ctx, pod, sandbox, grace)
		if !w.stoppedClaims.includeClaimOf(pod) {
			return func(*observedState) { w.setStoppedForCopy(stoppedEarlier) }, nil
		}
		kill := func(ctx context.Context) error { return w.stopper.killContainers(ctx, pod, toKill, deadline) }
		return w.thenRelist(kill)(ctx)
	}
}

// recordCopyStop records the container instances that a task is about to stop.
func (w *podWorker) recordCopyStop(toKill []containerToKill) {
	o := w.observed
	var keys []string
	for _, all := range o.Instances {
		for i := range all {
			if slices.Contains(o.StoppedForCopy, all[i].key()) {
				keys = append(keys, all[i].key())
			}
		}
	}
	for _, k := range toKill {
		if key := o.instanceByID(k.ID).key(); !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	w.setStoppedForCopy(keys)
}

func (w *podWorker) setStoppedForCopy(keys []string) {
	w.observed.StoppedForCopy = keys
	w.checkpoint.RecordCopyStop(w.ref.UID, keys)
}

// stoppedForCopy reports whether a task has stopped a container instance. That is not a crash.
func (o *observedState) stoppedForCopy(inst *containerInstance) bool {
	return inst != nil && inst.State == runtime.Exited && slices.Contains(o.StoppedForCopy, inst.key())
}

// nextCopyStopAction returns the next action for a Pod that a task needs stopped. The sandbox stays, and with it
// the Pod's volumes, so that the Pod can start again without a server. A Pod that would not start again is not stopped.
func nextCopyStopAction(d desiredState, o *observedState) action {
	if o.anyAlive() && d.Pod.Spec.RestartPolicy == corev1.RestartPolicyAlways {
		return action{Verb: killPod, Grace: d.gracePeriod()}
	}
	return action{Verb: idle}
}
