package node

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/checkpoint"
	"github.com/mainstay-cluster/mainstay/node/events"
	"github.com/mainstay-cluster/mainstay/node/files"
	"github.com/mainstay-cluster/mainstay/node/network/routing"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/status"
)

// errSuperseded is why a step ends early when the Pod's removal or eviction has made it pointless.
var errSuperseded = errors.New("the Pod is being removed")

// workerDeps holds the dependencies that all workers share.
type workerDeps struct {
	rt            runtime.Runtime
	client        *nodeproto.Client
	node          string
	hostIPs       []string
	allocatable   corev1.ResourceList
	relister      *relister
	recorder      *events.Recorder
	statusManager *status.Manager
	routes        *routing.Follower
	files         *files.Follower
	checkpoint    *checkpoint.File
	hooks         hooks
	shuttingDown  atomic.Bool // no new Pod may start
	stoppedClaims stoppedClaims
	startLimiter  *startLimiter
	execSlots     chan struct{}
	metrics       *metrics
	log           *slog.Logger
	workers       func() []*podWorker // returns the workers of all Pods on the node
	released      chan struct{}       // closed once workers may act: a server has responded, or the wait timed out
	allocating    sync.Mutex          // held while a worker allocates resources for a resize, or host ports

}

// podWorker brings one Pod to the desired state, one step at a time. run owns the worker's state; other goroutines
// communicate with it through the inbox and the Pod cache.
type podWorker struct {
	*workerDeps
	log   *slog.Logger
	ref   nodeproto.PodRef
	cache podCache

	images            imagePuller
	volumes           podVolumes
	hostPortsReserved atomic.Bool // the Pod was admitted with its host ports
	stoppedForCopy    atomic.Bool // no container runs, and none starts while a claim is in stoppedClaims
	stopper           podStopper
	vacated           chan struct{} // closed once a successor can have its address, host ports and volumes
	shutdownDone      chan struct{} // closed once the Pod is ready for the node's shutdown

	mu                sync.Mutex
	inbox             inbox                   // guarded by mu
	pod               *corev1.Pod             // the desired Pod with its latest local status; guarded by mu
	terminating       bool                    // a server wants the Pod removed, or does not know it; guarded by mu
	finished          bool                    // the Pod is finished, and will not restart; guarded by mu
	cancelStep        context.CancelCauseFunc // cancels a step that the Pod's removal makes pointless; guarded by mu
	wake              wakeup.Signal
	initialProbesDone chan struct{} // closed once the initial readiness probes have results

	// The rest belongs to run.
	desired       desiredState
	observed      *observedState
	retryAt       time.Time     // earliest time for the next step after a failure
	retryDelay    time.Duration // the delay after the last failed step; 0 if the last step succeeded
	assigned      bool          // a server has sent the Pod, and so accepts its status
	filesStale    bool          // the files of running containers may be out of date
	startRecorded bool          // the Pod's start time has been recorded in the metrics
	probes        probeManager
	statusHooks   statusHooks

	beforeDeletion *corev1.Pod // the Pod with its last status before its deletion began; nil if that is unknown
}

// newPodWorker returns the worker of a Pod that a server has assigned.
func newPodWorker(deps *workerDeps, pod *corev1.Pod) *podWorker {
	pod = withoutEphemeralContainers(pod)
	w := &podWorker{
		workerDeps:        deps,
		log:               deps.log.With("pod", pod.Namespace+"/"+pod.Name),
		ref:               nodeproto.PodRef{Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID},
		inbox:             inbox{pod: pod},
		pod:               pod,
		wake:              wakeup.New(),
		initialProbesDone: make(chan struct{}),
		vacated:           make(chan struct{}),
		shutdownDone:      make(chan struct{}),
		desired:           desiredState{Pod: pod},
		observed:          newObservedState(),
		volumes:           podVolumes{workerDeps: deps},
		statusHooks:       newStatusHooks(deps.hooks),
	}
	w.stopper = podStopper{workerDeps: deps, log: w.log, uid: pod.UID}
	w.images = imagePuller{workerDeps: deps, ref: w.ref}
	w.probes = probeManager{workerDeps: deps, publish: w.postProbeResult, running: map[string]runningProbes{}}
	w.observed.HookConditions = w.statusHooks.conditions
	w.observed.HostIPs = deps.hostIPs
	w.observed.StartTime = time.Now()
	return w
}

// newAdoptedPodWorker returns the worker of a Pod that was found on the engine. Until a server says otherwise, the
// desired state is the spec that the Pod was created with.
func newAdoptedPodWorker(deps *workerDeps, number uint64, found runtime.Pod) *podWorker {
	w := newPodWorker(deps, found.Pod)
	w.observed.Adopted = true
	w.hostPortsReserved.Store(true)
	if !found.Sandbox.Created.IsZero() {
		w.observed.StartTime = found.Sandbox.Created
	}
	w.inbox = inbox{}
	w.cache.store(number, found)
	return w
}

// snapshot returns the desired Pod with its current status.
func (w *podWorker) snapshot() *corev1.Pod {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.pod
}

// stepResult is an action that was performed. effect records the outcome, and may be nil. Only podWorker.run calls
// effect.
type stepResult struct {
	action action
	effect func(o *observedState)
	err    error
}

// run syncs the Pod until it has been removed, or ctx is done.
func (w *podWorker) run(ctx context.Context) {
	ctx, stop := context.WithCancel(ctx)
	defer w.probes.probers.Wait()
	defer w.volumes.updates.Wait()
	defer stop()
	defer w.markShutdownDone()
	done := make(chan stepResult, 1)
	busy := false
	for {
		w.processUpdates(time.Now())
		w.probes.sync(ctx, w.desired, w.observed)
		w.syncFiles(ctx)
		w.syncStatus(ctx)
		a := action{Verb: idle}
		if !busy && w.mayAct() {
			a = w.chooseAction()
			if w.observed.ShuttingDown && !w.observed.anyAlive() && a.Verb == idle {
				w.markShutdownDone()
			}
			w.stoppedForCopy.Store(w.observed.CopyStop && !w.observed.anyAlive())
		}
		switch a.Verb {
		case exitWorker:
			return
		case idle:
		default:
			busy = true
			w.startStep(ctx, a, done)
		}
		s, stepped := w.waitForChange(ctx, a.WakeAt, done)
		if ctx.Err() != nil {
			if busy && !stepped {
				<-done
			}
			return
		}
		if stepped {
			busy = false
			w.finishStep(s)
		}
	}
}

// mayAct reports whether the worker has been released, and is not waiting for a relist.
func (w *podWorker) mayAct() bool {
	return wakeup.IsClosed(w.released) && w.cache.unblocked()
}

// chooseAction returns the next action, or idle while the retry delay after a failed step lasts.
func (w *podWorker) chooseAction() action {
	a := nextAction(w.desired, w.observed)
	if a.Verb != exitWorker && a.Verb != idle && time.Now().Before(w.retryAt) {
		return action{Verb: idle, WakeAt: w.retryAt}
	}
	return a
}

// waitForChange blocks until something changes, a step finishes or wakeAt passes. A zero wakeAt means no deadline.
func (w *podWorker) waitForChange(
	ctx context.Context, wakeAt time.Time, done <-chan stepResult,
) (s stepResult, stepped bool) {
	var stayedUpAt time.Time
	missing := missingUptime(w.desired.Pod, w.observed)
	if missing > 0 {
		stayedUpAt = w.observed.Now.Add(missing)
	}
	released := w.released
	if wakeup.IsClosed(released) {
		released = nil // a closed channel must wake the worker only once
	}
	for {
		select {
		case <-ctx.Done():
		case s := <-done:
			return s, true
		case <-w.wake:
		case <-timerAt(wakeAt):
		case <-timerAt(stayedUpAt):
		case <-released:
		case <-timerAt(w.statusHooks.nextPoll()):
			if !w.statusHooks.poll(time.Now()) {
				continue
			}
		}
		return stepResult{}, false
	}
}

// timerAt returns a channel that receives at t, or never if t is zero.
func timerAt(t time.Time) <-chan time.Time {
	if t.IsZero() {
		return nil
	}
	return time.After(time.Until(t))
}
