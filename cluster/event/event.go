// Package event writes Kubernetes Events in the transactions of controllers and the scheduler. Repeating an Event
// increments its count instead of adding another. Nothing here deletes Events; they expire by age. Start at For.
package event

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/conceal"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxName leaves room for a hash suffix within Kubernetes' name limit of 253 characters. maxMessage is Kubernetes'
// limit for the message of an Event.
const (
	maxName    = 230
	maxMessage = 1024
)

// Recorder writes the Events of one component about one object, in one transaction.
type Recorder struct {
	tx        *state.Txn
	about     object.Object
	component string
	now       time.Time
	once      bool
}

// For returns the Recorder for an object. component is the source of the Events, such as replicaset-controller.
func For(tx *state.Txn, about object.Object, component string, now time.Time) Recorder {
	return Recorder{tx: tx, about: about, component: component, now: now}
}

// Once returns a Recorder that writes nothing if the same Event exists. Use it for a condition that persists.
func (r Recorder) Once() Recorder {
	r.once = true
	return r
}

// Normal emits an Event of the type Normal.
func (r Recorder) Normal(reason, message string) { r.Emit(corev1.EventTypeNormal, reason, message) }

// Warning emits an Event of the type Warning.
func (r Recorder) Warning(reason, message string) { r.Emit(corev1.EventTypeWarning, reason, message) }

// Has reports whether the object has an Event, of any component, for which match returns true.
func (r Recorder) Has(match func(*corev1.Event) bool) bool {
	events := state.ListBy(r.tx, tables.EventsByObject, string(r.about.GetUID()))
	return slices.ContainsFunc(slices.Collect(events), match)
}

// Emit writes an Event. reason is one word in camel case. If the same Event exists, Emit increments its count instead.
// Emit at most one Event per reconcile: an Event costs as much as any other object.
func (r Recorder) Emit(eventType, reason, message string) {
	message = conceal.Message(r.tx, message, r.about)
	if len(message) > maxMessage {
		message = strings.ToValidUTF8(message[:maxMessage-len("…")], "") + "…"
	}
	timestamp := metav1.NewTime(r.now.Truncate(time.Second))
	key := r.key(eventType, reason, message)
	if before, ok := state.Get[*corev1.Event](r.tx, key); ok {
		if r.once {
			return
		}
		repeated := before.DeepCopy()
		repeated.Count++
		repeated.LastTimestamp = timestamp
		r.tx.Update(repeated)
		return
	}
	apiVersion, kindName := object.KindOf(r.about).ToAPIVersionAndKind()
	r.tx.Create(&corev1.Event{
		ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name, Labels: wording.EventLabels(r.about)},
		InvolvedObject: corev1.ObjectReference{
			APIVersion:      apiVersion,
			Kind:            kindName,
			Namespace:       r.about.GetNamespace(),
			Name:            r.about.GetName(),
			UID:             r.about.GetUID(),
			ResourceVersion: r.about.GetResourceVersion(),
		},
		Reason:              reason,
		Message:             message,
		Type:                eventType,
		Count:               1,
		FirstTimestamp:      timestamp,
		LastTimestamp:       timestamp,
		Source:              corev1.EventSource{Component: r.component},
		ReportingController: r.component,
	})
}

// key returns the same key whenever the same message about the same object is repeated. Events about cluster-scoped
// objects are in the namespace default.
func (r Recorder) key(eventType, reason, message string) state.Key {
	h := fnv.New64a()
	fmt.Fprintf(h, "%s\x00%s\x00%s\x00%s", r.about.GetUID(), eventType, reason, message)
	namespace := cmp.Or(r.about.GetNamespace(), metav1.NamespaceDefault)
	name := r.about.GetName()
	return state.Key{Namespace: namespace, Name: fmt.Sprintf("%s.%016x", name[:min(len(name), maxName)], h.Sum64())}
}
