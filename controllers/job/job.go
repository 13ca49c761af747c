// Package job runs the Pods of Jobs until enough of them have succeeded or too many have failed, and deletes finished
// Jobs after their time to live. The rules for Jobs that Git declares are in declared.go.
//
// Every Pod is counted exactly once. It has Kubernetes' tracking finalizer until the transaction that adds it to the
// Job's status, and tables.RemovePod keeps a Pod that still has it. Start at reconcile.
package job

import (
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/event"
)

// burst is how many Pods one transaction creates or deletes, as in Kubernetes.
const burst = 500

// workers is large because a short Job takes several transactions, and each waits for the log. Concurrent ones share
// an entry.
const workers = 64

// Controller returns the Job controller.
func Controller() engine.Controller {
	return engine.Controller{
		Name:    "job",
		Workers: workers,
		Triggers: append(podcontrol.OrderTriggers[*batchv1.Job](),
			engine.EachButStatus(engine.Self[*batchv1.Job]),
			engine.Each(ofPod),
		),
		Reconcile: reconcile,
	}
}

// ofPod returns the Job that owns the Pod or may adopt it.
func ofPod(pod *corev1.Pod) (state.Key, bool) {
	if metav1.GetControllerOfNoCopy(pod) != nil {
		return engine.Owner[*corev1.Pod]("Job")(pod)
	}
	name := pod.Annotations[object.JobAnnotation]
	return state.Key{Namespace: pod.Namespace, Name: name}, name != ""
}

// run is one reconciliation of a Job.
type run struct {
	tx    *state.Txn
	now   time.Time
	job   *batchv1.Job  // a copy, which save writes
	again time.Duration // until the next deadline or retry; 0 if there is none

	active      []*corev1.Pod
	terminating []*corev1.Pod // not finished yet
	finished    []*corev1.Pod // counted, and not terminating

	succeeded indexes
	failed    indexes
	backoff   backoff
	fatal     string // why the Pod failure policy fails the Job; "" if it does not

	interruption string // why the cluster stopped the last Pod that this run counted as failed; "" if it did not
}

func reconcile(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	stored, ok := state.Get[*batchv1.Job](tx, key)
	if !ok || stored.DeletionTimestamp != nil {
		return 0, nil
	}
	if object.JobFinished(stored) {
		tidy(tx, stored, now)
		return 0, nil
	}
	r := newRun(tx, stored, now)
	r.generateSelector()
	if r.recall() {
		r.save(stored)
		return engine.Soon, nil // to adopt its Pods
	}
	r.count(r.claim())
	if r.hold() {
		r.save(stored)
		return 0, nil
	}
	r.followSuspend()
	r.decide()
	if r.verdict() == nil {
		r.scale()
	} else {
		r.concludeAndRecord()
	}
	r.prune()
	r.save(stored)
	return r.again, nil
}

func newRun(tx *state.Txn, stored *batchv1.Job, now time.Time) *run {
	completions := int(ptr.Deref(stored.Spec.Completions, 0))
	return &run{
		tx:        tx,
		now:       now,
		job:       stored.DeepCopy(),
		succeeded: parseIndexes(stored.Status.CompletedIndexes, completions),
		failed:    parseIndexes(ptr.Deref(stored.Status.FailedIndexes, ""), completions),
		backoff:   readBackoff(stored),
	}
}

// save writes the Job as it is after this transaction.
func (r *run) save(stored *batchv1.Job) {
	status := &r.job.Status
	status.Active = int32(len(r.active))
	status.Terminating = new(int32(len(r.terminating)))
	status.Ready = new(int32(0))
	for _, pod := range r.active {
		if object.PodReady(pod) {
			*status.Ready++
		}
	}
	r.backoff.write(r.job)
	if r.tx.Writes() > 0 {
		r.tx.Require(stored) // A commit may change or replace the Job at this moment.
	}
	r.tx.Update(r.job)
	r.tx.SetStatus(r.job)
}

// wakeAt asks for another reconciliation at the given time, which must be in the future.
func (r *run) wakeAt(at time.Time) {
	if wait := at.Sub(r.now); r.again == 0 || wait < r.again {
		r.again = wait
	}
}

func (r *run) indexed() bool {
	return ptr.Deref(r.job.Spec.CompletionMode, "") == batchv1.IndexedCompletion
}

func (r *run) suspended() bool { return ptr.Deref(r.job.Spec.Suspend, false) }

// stamp returns the current time at the precision of the store.
func (r *run) stamp() *metav1.Time { return new(metav1.NewTime(r.now.Truncate(time.Second))) }

func (r *run) emit(kind, reason, message string) {
	event.Emit(r.tx, event.Event{
		About:   r.job,
		From:    "job-controller",
		Type:    kind,
		Reason:  reason,
		Message: message,
	}, r.now)
}
