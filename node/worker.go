package node

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/files"
	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/routing"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/session"
)

// errSuperseded is why a step ends early when the Pod's removal or eviction has made it pointless.
var errSuperseded = errors.New("the Pod is being removed")

// tools holds the dependencies that all workers share.
type tools struct {
	rt          runtime.Runtime
	client      *link.Client
	node        string
	hostIPs     []string
	allocatable corev1.ResourceList
	looker      *looker
	recorder    *recorder
	reporter    *reporter
	routes      *routing.Follower
	files       *files.Follower
	ledger      *ledger
	sessions    *session.Manager
	gate        gate
	slots       *slots
	execs       chan struct{}
	metrics     *metrics
	log         *slog.Logger
	workers     func() []*worker // of all Pods on the node
	mounted     chan struct{}    // capacity 1: a container has started with a volume that outlives it
	released    chan struct{}    // closed once workers may act: a server has answered, or none did in time
	allocating  sync.Mutex       // held while a worker looks for room for a resize
}

// worker brings one Pod to the desired state, one step at a time. run owns the worker's state; other goroutines
// communicate with it through the inbox and the view.
type worker struct {
	*tools
	log  *slog.Logger
	ref  link.PodRef
	view view

	volumes podVolumes

	mu       sync.Mutex
	inbox    inbox                   // guarded by mu
	pod      *corev1.Pod             // as desired, with the newest status known here; guarded by mu
	unwanted bool                    // a server wants the Pod removed, or does not know it; guarded by mu
	finished bool                    // the Pod has ended or is stopping for good; guarded by mu
	cancel   context.CancelCauseFunc // cancels the current step if the Pod's removal makes it pointless; guarded by mu
	wake     chan struct{}           // capacity 1: a token, not a queue
	settled  chan struct{}           // closed when snapshot shows all that can be known without acting

	// The rest belongs to run.
	desired  desired
	known    *observed
	retry    time.Time     // a step failed: the next one waits until then
	delay    time.Duration // the delay after the last failed step; 0 if the last step succeeded
	adopted  bool          // the Pod was on the engine before this agent started
	assigned bool          // a server has sent the Pod, so it accepts reports about it
	stale    bool          // the files of running containers may be out of date
	measured bool          // the Pod's start time has been recorded in the metrics
	probers  map[string]probes
	probing  sync.WaitGroup // tracks probes and file updates
}

// newWorker returns the worker of a Pod that a server has assigned.
func newWorker(t *tools, pod *corev1.Pod) *worker {
	pod = withoutDebug(pod)
	w := &worker{
		tools:   t,
		log:     t.log.With("pod", pod.Namespace+"/"+pod.Name),
		ref:     link.PodRef{Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID},
		inbox:   inbox{pod: pod},
		pod:     pod,
		wake:    make(chan struct{}, 1),
		settled: make(chan struct{}),
		desired: desired{Pod: pod},
		known:   newObserved(),
		probers: map[string]probes{},
	}
	w.known.HostIPs = t.hostIPs
	w.known.Start = time.Now()
	return w
}

// newAdopter returns the worker of a Pod that was found on the engine. Until a server says otherwise, the desired state
// is the spec that the Pod was created with.
func newAdopter(t *tools, number uint64, found runtime.Pod) *worker {
	w := newWorker(t, found.Pod)
	w.adopted = true
	if !found.Sandbox.Created.IsZero() {
		w.known.Start = found.Sandbox.Created
	}
	w.inbox = inbox{}
	w.view.show(number, found)
	return w
}

// snapshot returns the Pod as desired, with its current status.
func (w *worker) snapshot() *corev1.Pod {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.pod
}

// step is an action that was carried out. effect, which may be nil, records the outcome; only run calls it.
type step struct {
	action action
	effect func(o *observed)
	err    error
}

// run works until nothing will ever have to be done for the Pod, or ctx ends.
func (w *worker) run(ctx context.Context) {
	ctx, stop := context.WithCancel(ctx)
	defer w.probing.Wait()
	defer stop()
	done := make(chan step, 1)
	busy := false
	for {
		w.takeIn(time.Now())
		w.syncProbes(ctx)
		w.syncFiles(ctx)
		w.publish()
		a := action{Verb: idle}
		if !busy && w.mayAct() {
			a = w.decide()
		}
		switch a.Verb {
		case finish:
			return
		case idle:
		default:
			busy = true
			w.begin(ctx, a, done)
		}
		s, stepped := w.await(ctx, a.Again, done)
		if ctx.Err() != nil {
			if busy && !stepped {
				<-done
			}
			return
		}
		if stepped {
			busy = false
			w.end(s)
		}
	}
}

// mayAct reports whether enough is known to act on.
func (w *worker) mayAct() bool {
	select {
	case <-w.released:
		return w.view.clear()
	default:
		return false
	}
}

// decide returns the next action, or idle while the retry delay after a failed step lasts.
func (w *worker) decide() action {
	a := next(w.desired, w.known)
	if a.Verb != finish && a.Verb != idle && time.Now().Before(w.retry) {
		return action{Verb: idle, Again: w.retry}
	}
	return a
}

// await blocks until something changes, a step ends or the deadline again passes. A zero again means no deadline.
func (w *worker) await(ctx context.Context, again time.Time, done <-chan step) (s step, stepped bool) {
	var due <-chan time.Time
	if !again.IsZero() {
		timer := time.NewTimer(time.Until(again))
		defer timer.Stop()
		due = timer.C
	}
	released := w.released
	select {
	case <-released:
		released = nil // a closed channel must wake the worker only once
	default:
	}
	select {
	case <-ctx.Done():
	case s := <-done:
		return s, true
	case <-w.wake:
	case <-due:
	case <-released:
	}
	return step{}, false
}
