// Package events sends a node's Events to the servers, and removes a Pod's secret values from the texts about it. Start
// at Recorder.
package events

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	component = "mainstay-agent"
	// eventBatchInterval is the minimum time between two batches of Events. The first batch after an idle period is
	// sent immediately.
	eventBatchInterval = time.Second
	// eventDedupWindow is the gap after which a repeated Event counts as a new one. Same value as in Kubernetes.
	eventDedupWindow = 10 * time.Minute
	// maxEventBatch keeps a request well below the 500 Events that a server accepts per request. A larger request would
	// be rejected on every retry.
	maxEventBatch = 100
	// maxUnsentEvents bounds how many Events wait for a server. The oldest are dropped.
	maxUnsentEvents = 1000
	// Each object may emit eventBurst Events in a burst, and one more every eventRefill, as in Kubernetes.
	eventBurst  = 25
	eventRefill = 5 * time.Minute
)

// eventKey identifies an Event. Another Event with the same key is counted as a repetition.
type eventKey struct {
	Object  types.UID
	Field   string
	Type    string
	Reason  string
	Action  string
	Message string
}

// Recorder sends Events about Pods and the node. It counts repetitions, and rate-limits each object, so that one
// object cannot crowd out the Events of other objects.
type Recorder struct {
	node   string
	client *nodeproto.Client
	log    *slog.Logger

	Secrets Redactor

	mu      sync.Mutex
	seen    map[eventKey]*corev1.Event  // guarded by mu
	unsent  []eventKey                  // in arrival order; guarded by mu
	queued  map[eventKey]bool           // guarded by mu
	budgets map[types.UID]*rate.Limiter // guarded by mu
	last    int64                       // the number in the newest Event's name; guarded by mu
	wake    wakeup.Signal
}

// NewRecorder returns a Recorder that sends nothing before Run.
func NewRecorder(node string, client *nodeproto.Client, log *slog.Logger) *Recorder {
	return &Recorder{
		node:    node,
		client:  client,
		log:     log,
		seen:    map[eventKey]*corev1.Event{},
		queued:  map[eventKey]bool{},
		budgets: map[types.UID]*rate.Limiter{},
		wake:    wakeup.New(),
	}
}

// Normal records an Event of type Normal. container may be empty.
func (r *Recorder) Normal(pod *corev1.Pod, container, reason, message string) {
	r.record(podReference(pod, container), eventKey{
		Object:  pod.UID,
		Type:    corev1.EventTypeNormal,
		Reason:  reason,
		Message: message,
	})
}

// Warning records an Event of type Warning.
func (r *Recorder) Warning(pod *corev1.Pod, container, reason, message string) {
	r.record(podReference(pod, container), eventKey{
		Object:  pod.UID,
		Type:    corev1.EventTypeWarning,
		Reason:  reason,
		Message: message,
	})
}

// Killing records that a container is being stopped. action is a stable code for the cause, and may be empty.
func (r *Recorder) Killing(pod *corev1.Pod, container, action, message string) {
	r.record(podReference(pod, container), eventKey{
		Object:  pod.UID,
		Type:    corev1.EventTypeNormal,
		Reason:  "Killing",
		Action:  action,
		Message: message,
	})
}

// NodeEvent records an Event about the node itself. Each reason has its own budget, because some node Events are
// repeated for as long as a disk is full.
func (r *Recorder) NodeEvent(eventType, reason, message string) {
	node := corev1.ObjectReference{APIVersion: "v1", Kind: "Node", Name: r.node}
	r.record(node, eventKey{
		Object:  types.UID("node/" + reason),
		Type:    eventType,
		Reason:  reason,
		Message: message,
	})
}

// podReference returns a reference to a Pod, or to one of its containers.
func podReference(pod *corev1.Pod, container string) corev1.ObjectReference {
	return corev1.ObjectReference{
		APIVersion:      "v1",
		Kind:            "Pod",
		Namespace:       pod.Namespace,
		Name:            pod.Name,
		UID:             pod.UID,
		ResourceVersion: pod.ResourceVersion,
		FieldPath:       containerFieldPath(pod, container),
	}
}

// containerFieldPath returns the path of a container in the Pod, "" for none.
func containerFieldPath(pod *corev1.Pod, container string) string {
	if container == "" {
		return ""
	}
	for i := range pod.Spec.InitContainers {
		if pod.Spec.InitContainers[i].Name == container {
			return "spec.initContainers{" + container + "}"
		}
	}
	return "spec.containers{" + container + "}"
}

// record increments the count of an existing Event, or creates a new one, and queues it. The Event is charged to the
// budget of key.Object.
func (r *Recorder) record(ref corev1.ObjectReference, key eventKey) {
	key.Field = ref.FieldPath
	key.Message = r.Secrets.Redact(key.Object, key.Message)
	now := metav1.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.expire(now.Time)
	if !r.allow(key.Object, now.Time) {
		return
	}
	e := r.seen[key]
	if e == nil {
		e = r.newEvent(ref, key, now)
		r.seen[key] = e
	}
	e.Count++
	e.LastTimestamp = now
	if !r.queued[key] {
		r.queued[key] = true
		r.unsent = append(r.unsent, key)
	}
	if len(r.unsent) > maxUnsentEvents {
		delete(r.queued, r.unsent[0])
		r.unsent = r.unsent[1:]
	}
	r.wake.Send()
}

// newEvent returns an Event with a unique name and a count of 0. The caller holds mu.
func (r *Recorder) newEvent(ref corev1.ObjectReference, key eventKey, now metav1.Time) *corev1.Event {
	r.last = max(now.UnixNano(), r.last+1)
	return &corev1.Event{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Event"},
		ObjectMeta: metav1.ObjectMeta{
			Namespace: cmp.Or(ref.Namespace, metav1.NamespaceDefault),
			Name:      fmt.Sprintf("%s.%x", ref.Name, r.last),
		},
		InvolvedObject:      ref,
		Reason:              key.Reason,
		Action:              key.Action,
		Message:             key.Message,
		Type:                key.Type,
		Source:              corev1.EventSource{Component: component, Host: r.node},
		ReportingController: component,
		ReportingInstance:   r.node,
		FirstTimestamp:      now,
	}
}

// expire drops Events that have not been repeated for a while. It also drops budgets that have refilled completely. The
// caller holds mu.
func (r *Recorder) expire(now time.Time) {
	for key, e := range r.seen {
		if now.Sub(e.LastTimestamp.Time) > eventDedupWindow && !r.queued[key] {
			delete(r.seen, key)
		}
	}
	for uid, b := range r.budgets {
		if b.TokensAt(now) >= eventBurst {
			delete(r.budgets, uid)
		}
	}
}

// allow takes one token from the object's budget, and reports whether a token was available. The caller holds mu.
func (r *Recorder) allow(uid types.UID, now time.Time) bool {
	if r.budgets[uid] == nil {
		r.budgets[uid] = rate.NewLimiter(rate.Every(eventRefill), eventBurst)
	}
	return r.budgets[uid].AllowN(now, 1)
}

// Run sends Events until ctx is done.
func (r *Recorder) Run(ctx context.Context) error {
	var delay time.Duration
	for r.wake.Wait(ctx) {
		for batch := r.takeBatch(); len(batch) > 0; batch = r.takeBatch() {
			err := r.client.Events(ctx, nodeproto.Events{Node: r.node, Events: r.copyEvents(batch)})
			delay = r.requeueIfFailed(batch, err, delay)
			if !backoff.Sleep(ctx, max(eventBatchInterval, delay)) {
				return nil
			}
		}
	}
	return nil
}

// takeBatch removes and returns the Events to send next, the oldest first.
func (r *Recorder) takeBatch() []eventKey {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := min(len(r.unsent), maxEventBatch)
	batch := slices.Clone(r.unsent[:n])
	r.unsent = slices.Delete(r.unsent, 0, n)
	for _, key := range batch {
		delete(r.queued, key)
	}
	return batch
}

// copyEvents returns current copies of the Events in a batch.
func (r *Recorder) copyEvents(batch []eventKey) []corev1.Event {
	r.mu.Lock()
	defer r.mu.Unlock()
	events := make([]corev1.Event, 0, len(batch))
	for _, key := range batch {
		if e := r.seen[key]; e != nil {
			events = append(events, *e.DeepCopy())
		}
	}
	return events
}

// requeueIfFailed queues the batch again if it could not be sent, and returns how long to wait before the next try.
func (r *Recorder) requeueIfFailed(batch []eventKey, err error, delay time.Duration) time.Duration {
	if err == nil {
		return 0
	}
	r.log.Debug("events not delivered", "err", err, "events", len(batch))
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, key := range batch {
		if !r.queued[key] && r.seen[key] != nil && len(r.unsent) < maxUnsentEvents {
			r.queued[key] = true
			r.unsent = append(r.unsent, key)
		}
	}
	return runtime.RetryBackoff.Next(delay)
}
