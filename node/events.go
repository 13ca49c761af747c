package node

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/link"
)

const (
	component = "mainstay-agent"
	// eventsGap is the minimum time between two batches of Events. The first batch after an idle period is sent at
	// once.
	eventsGap = time.Second
	// forgetEventAfter is the gap after which a repeated Event counts as a new one. Same value as in Kubernetes.
	forgetEventAfter = 10 * time.Minute
	// maxEventsAtOnce keeps a request well below the 500 Events that a server accepts per request. A larger request
	// would be refused on every retry.
	maxEventsAtOnce = 100
	// maxUnsentEvents bounds how many Events wait for a server. The oldest are dropped.
	maxUnsentEvents = 1000
	// Each object may have burstOfEvents Events at once, and one more every eventRefill, as in Kubernetes.
	burstOfEvents = 25
	eventRefill   = 5 * time.Minute
)

// eventKey identifies an Event. Another Event with the same key is counted as a repetition.
type eventKey struct {
	Object  types.UID
	Field   string
	Type    string
	Reason  string
	Message string
}

// budget is how many more Events an object may have.
type budget struct {
	left int
	at   time.Time // of the last refill
}

// recorder sends Events about Pods and the node. It counts repetitions, and keeps one object's Events from crowding
// out the others'.
type recorder struct {
	node   string
	client *link.Client
	log    *slog.Logger

	mu      sync.Mutex
	seen    map[eventKey]*corev1.Event // guarded by mu
	unsent  []eventKey                 // in arrival order; guarded by mu
	queued  map[eventKey]bool          // guarded by mu
	budgets map[types.UID]*budget      // guarded by mu
	last    int64                      // the number in the newest Event's name; guarded by mu
	wake    chan struct{}              // capacity 1: a token, not a queue
}

func newRecorder(node string, client *link.Client, log *slog.Logger) *recorder {
	return &recorder{
		node:    node,
		client:  client,
		log:     log,
		seen:    map[eventKey]*corev1.Event{},
		queued:  map[eventKey]bool{},
		budgets: map[types.UID]*budget{},
		wake:    make(chan struct{}, 1),
	}
}

// normal records that something went as intended. container may be empty.
func (r *recorder) normal(pod *corev1.Pod, container, reason, message string) {
	r.record(pod.UID, referTo(pod, container), corev1.EventTypeNormal, reason, message)
}

// warning records that something did not go as intended. The message must hold nothing secret.
func (r *recorder) warning(pod *corev1.Pod, container, reason, message string) {
	r.record(pod.UID, referTo(pod, container), corev1.EventTypeWarning, reason, message)
}

// aboutNode records an Event about the node itself. Each reason has its own budget, because some are repeated for as
// long as a disk is full.
func (r *recorder) aboutNode(kind, reason, message string) {
	node := corev1.ObjectReference{APIVersion: "v1", Kind: "Node", Name: r.node}
	r.record(types.UID("node/"+reason), node, kind, reason, message)
}

// referTo returns a reference to a Pod, or to one of its containers.
func referTo(pod *corev1.Pod, container string) corev1.ObjectReference {
	return corev1.ObjectReference{
		APIVersion:      "v1",
		Kind:            "Pod",
		Namespace:       pod.Namespace,
		Name:            pod.Name,
		UID:             pod.UID,
		ResourceVersion: pod.ResourceVersion,
		FieldPath:       fieldOf(pod, container),
	}
}

// fieldOf returns the path of a container in the Pod, "" for none.
func fieldOf(pod *corev1.Pod, container string) string {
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

// record counts an Event, or makes a new one, and queues it. account names the budget that it counts against.
func (r *recorder) record(account types.UID, about corev1.ObjectReference, kind, reason, message string) {
	key := eventKey{
		Object:  account,
		Field:   about.FieldPath,
		Type:    kind,
		Reason:  reason,
		Message: message,
	}
	now := metav1.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.expire(now.Time)
	if !r.allow(account, now.Time) {
		return
	}
	e := r.seen[key]
	if e == nil {
		e = r.newEvent(about, key, now)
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
	nudge(r.wake)
}

// newEvent returns an Event with a unique name and a count of 0. The caller holds mu.
func (r *recorder) newEvent(about corev1.ObjectReference, key eventKey, now metav1.Time) *corev1.Event {
	r.last = max(now.UnixNano(), r.last+1)
	return &corev1.Event{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Event"},
		ObjectMeta: metav1.ObjectMeta{
			Namespace: cmp.Or(about.Namespace, metav1.NamespaceDefault),
			Name:      fmt.Sprintf("%s.%x", about.Name, r.last),
		},
		InvolvedObject:      about,
		Reason:              key.Reason,
		Message:             key.Message,
		Type:                key.Type,
		Source:              corev1.EventSource{Component: component, Host: r.node},
		ReportingController: component,
		ReportingInstance:   r.node,
		FirstTimestamp:      now,
	}
}

// expire forgets Events that have not been repeated for a while, and full budgets. The caller holds mu.
func (r *recorder) expire(now time.Time) {
	for key, e := range r.seen {
		if now.Sub(e.LastTimestamp.Time) > forgetEventAfter && !r.queued[key] {
			delete(r.seen, key)
		}
	}
	for uid, b := range r.budgets {
		if b.left >= burstOfEvents || now.Sub(b.at) > burstOfEvents*eventRefill {
			delete(r.budgets, uid)
		}
	}
}

// allow takes one Event from the object's budget, and reports whether there was one left. The caller holds mu.
func (r *recorder) allow(uid types.UID, now time.Time) bool {
	b := r.budgets[uid]
	if b == nil {
		b = &budget{left: burstOfEvents, at: now}
		r.budgets[uid] = b
	}
	if refills := int(now.Sub(b.at) / eventRefill); refills > 0 {
		b.left = min(burstOfEvents, b.left+refills)
		b.at = b.at.Add(time.Duration(refills) * eventRefill)
	}
	if b.left == 0 {
		return false
	}
	b.left--
	return true
}

// run sends until ctx ends.
func (r *recorder) run(ctx context.Context) error {
	var delay time.Duration
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.wake:
		}
		for batch := r.take(); len(batch) > 0; batch = r.take() {
			err := r.client.Events(ctx, link.Events{Node: r.node, Events: r.copies(batch)})
			delay = r.settle(batch, err, delay)
			if !pause(ctx, max(eventsGap, delay)) {
				return nil
			}
		}
	}
}

// take returns the Events to send next, the oldest first.
func (r *recorder) take() []eventKey {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := min(len(r.unsent), maxEventsAtOnce)
	batch := slices.Clone(r.unsent[:n])
	r.unsent = slices.Delete(r.unsent, 0, n)
	for _, key := range batch {
		delete(r.queued, key)
	}
	return batch
}

// copies returns current copies of the Events in a batch.
func (r *recorder) copies(batch []eventKey) []corev1.Event {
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

// settle queues the batch again if it could not be sent, and returns how long to wait before the next try.
func (r *recorder) settle(batch []eventKey, err error, delay time.Duration) time.Duration {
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
	return double(delay, firstRetry, maxRetry)
}
