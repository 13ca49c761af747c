// Package event writes Kubernetes Events in the transactions of controllers and the scheduler. Repeating an Event
// increments its count instead of adding another. Nothing here deletes Events; they expire by age. Start at Emit.
package event

import (
	"fmt"
	"hash/fnv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/conceal"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// maxName leaves room for a hash suffix within Kubernetes' name limit of 253 characters. maxMessage is Kubernetes'
// limit for the message of an Event.
const (
	maxName    = 230
	maxMessage = 1024
)

// Event is a message about an object.
type Event struct {
	About   object.Object
	From    string // the component, such as replicaset-controller
	Type    string // corev1.EventTypeNormal or EventTypeWarning
	Reason  string // one word in camel case
	Message string
}

// Emit writes e. If the same Event about the same object exists, Emit increments that Event's count instead. Emit at
// most one Event per reconcile: an Event costs as much as any other object.
func Emit(tx *state.Txn, e Event, now time.Time) {
	e.Message = conceal.Message(tx, e.Message, e.About)
	if len(e.Message) > maxMessage {
		e.Message = strings.ToValidUTF8(e.Message[:maxMessage-len("…")], "") + "…"
	}
	timestamp := metav1.NewTime(now.Truncate(time.Second))
	key := e.key()
	if before, ok := state.Get[*corev1.Event](tx, key); ok {
		repeated := before.DeepCopy()
		repeated.Count++
		repeated.LastTimestamp = timestamp
		tx.Update(repeated)
		return
	}
	kind := object.KindOf(e.About)
	apiVersion, kindName := kind.GroupVersionKind.ToAPIVersionAndKind()
	tx.Create(&corev1.Event{
		ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name},
		InvolvedObject: corev1.ObjectReference{
			APIVersion:      apiVersion,
			Kind:            kindName,
			Namespace:       e.About.GetNamespace(),
			Name:            e.About.GetName(),
			UID:             e.About.GetUID(),
			ResourceVersion: e.About.GetResourceVersion(),
		},
		Reason:              e.Reason,
		Message:             e.Message,
		Type:                e.Type,
		Count:               1,
		FirstTimestamp:      timestamp,
		LastTimestamp:       timestamp,
		Source:              corev1.EventSource{Component: e.From},
		ReportingController: e.From,
	})
}

// key returns the key of e, which is the same whenever the same message about the same object is repeated. Events about
// cluster-scoped objects are in the namespace default.
func (e Event) key() state.Key {
	h := fnv.New64a()
	fmt.Fprintf(h, "%s\x00%s\x00%s\x00%s", e.About.GetUID(), e.Type, e.Reason, e.Message)
	namespace := e.About.GetNamespace()
	if namespace == "" {
		namespace = metav1.NamespaceDefault
	}
	name := e.About.GetName()
	return state.Key{Namespace: namespace, Name: fmt.Sprintf("%s.%016x", name[:min(len(name), maxName)], h.Sum64())}
}
