package nodeapi

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// eventsPerSecond and eventBurst limit the Events of one node. A burst is enough for a full node that is starting
	// up. A container that crashes all day must not drive everything else out of the log.
	eventsPerSecond = 10
	eventBurst      = 500
	// maxEventMessageBytes is Kubernetes' limit for an Event's message.
	maxEventMessageBytes = 1024
)

// recordEvents writes a node's Events. An Event that already exists is updated with its new count.
func (h *Handler) recordEvents(ctx context.Context, id auth.Identity, req nodeproto.Events) error {
	if err := checkOwnNode(id, req.Node); err != nil {
		return err
	}
	// Only registered nodes get a rate limiter. Otherwise anybody could exhaust memory by inventing node names.
	if _, err := replica.RegisteredNode(h.Store.View(), req.Node); err != nil {
		return err
	}
	limiter, _ := h.eventLimiters.LoadOrStore(req.Node, rate.NewLimiter(eventsPerSecond, eventBurst))
	for batch := range slices.Chunk(req.Events, eventBurst) {
		if !limiter.(*rate.Limiter).AllowN(time.Now(), len(batch)) {
			message := fmt.Sprintf("node %s exceeded the limit of %d Events per second", req.Node, eventsPerSecond)
			return apierrors.NewTooManyRequests(message, 1)
		}
		if err := h.writeEvents(ctx, req.Node, batch); err != nil {
			return err
		}
	}
	return nil
}

func (h *Handler) writeEvents(ctx context.Context, node string, events []corev1.Event) error {
	return h.Store.Mutate(ctx, func(tx *state.Txn) {
		for i := range events {
			if isEventAboutNode(tx, node, &events[i]) {
				writeEvent(tx, &events[i])
			}
		}
	})
}

// isEventAboutNode reports whether an Event is complete and about the node or one of its Pods.
func isEventAboutNode(tx *state.Txn, node string, e *corev1.Event) bool {
	if e.Name == "" || e.Namespace == "" {
		return false
	}
	involved := e.InvolvedObject
	if involved.Kind == "Node" {
		return involved.Name == node
	}
	pod, ok := state.Get[*corev1.Pod](tx, state.Key{Namespace: involved.Namespace, Name: involved.Name})
	onNode := !ok || pod.UID != involved.UID || pod.Spec.NodeName == node // an Event may outlive its Pod
	return involved.Kind == "Pod" && e.Namespace == involved.Namespace && onNode
}

func writeEvent(tx *state.Txn, e *corev1.Event) {
	e = e.DeepCopy()
	pod, exists := state.Get[*corev1.Pod](tx, state.Key{Namespace: e.Namespace, Name: e.InvolvedObject.Name})
	if exists {
		e.Message = redactEvent(tx, e, pod)
	}
	e.Labels = eventLabels(tx, e, pod)
	if len(e.Message) > maxEventMessageBytes {
		e.Message = strings.ToValidUTF8(e.Message[:maxEventMessageBytes-len("…")], "") + "…"
	}
	existing, ok := state.Get[*corev1.Event](tx, state.KeyOf(e))
	if !ok {
		e.ResourceVersion, e.UID = "", ""
		tx.Create(e)
		return
	}
	if existing.InvolvedObject.UID != e.InvolvedObject.UID || existing.Source != e.Source {
		return // the existing Event belongs to another object or component
	}
	e.ResourceVersion = existing.ResourceVersion
	tx.Update(e)
}

// eventLabels returns the labels for an Event about a Pod. If that is gone, its earlier Events have them.
func eventLabels(tx *state.Txn, e *corev1.Event, pod *corev1.Pod) map[string]string {
	if pod != nil {
		return wording.EventLabels(pod)
	}
	for earlier := range state.ListBy(tx, tables.EventsByObject, string(e.InvolvedObject.UID)) {
		return wording.EventLabels(earlier)
	}
	return nil
}
