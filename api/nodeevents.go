package api

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// eventsPerSecond and eventBurst limit the Events of one node. A burst is enough for a full node that starts. A
	// container that crashes all day must not drive everything else out of the log.
	eventsPerSecond = 10
	eventBurst      = 500
	// maxEventText is Kubernetes' limit for an Event's message.
	maxEventText = 1024
)

// limits limits the rate of Events per node. The zero value is ready to use.
type limits struct {
	mu    sync.Mutex
	nodes map[string]*rate.Limiter // guarded by mu
}

func (l *limits) of(node string) *rate.Limiter {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.nodes == nil {
		l.nodes = map[string]*rate.Limiter{}
	}
	if l.nodes[node] == nil {
		l.nodes[node] = rate.NewLimiter(eventsPerSecond, eventBurst)
	}
	return l.nodes[node]
}

// nodeEvents writes a node's Events. An Event that exists already is updated, since its count has grown.
func (a *API) nodeEvents(ctx context.Context, id Identity, req link.Events) error {
	if err := checkOwnNode(id, req.Node); err != nil {
		return err
	}
	// Only registered nodes get a rate limiter. Otherwise anybody could fill the memory with them.
	if _, err := knownNode(a.Store.View(), req.Node); err != nil {
		return err
	}
	for len(req.Events) > 0 {
		batch := req.Events[:min(len(req.Events), eventBurst)]
		if !a.limits.of(req.Node).AllowN(time.Now(), len(batch)) {
			message := fmt.Sprintf("node %s sends more than %d Events a second", req.Node, eventsPerSecond)
			return apierrors.NewTooManyRequests(message, 1)
		}
		if err := a.writeEvents(ctx, req.Node, batch); err != nil {
			return err
		}
		req.Events = req.Events[len(batch):]
	}
	return nil
}

func (a *API) writeEvents(ctx context.Context, node string, events []corev1.Event) error {
	_, err := a.Store.Update(ctx, func(tx *state.Txn) error {
		for i := range events {
			if concerns(tx, node, &events[i]) {
				writeEvent(tx, &events[i])
			}
		}
		return nil
	})
	return err
}

// concerns reports whether an Event is complete and about the node or one of its Pods.
func concerns(tx *state.Txn, node string, e *corev1.Event) bool {
	if e.Name == "" || e.Namespace == "" {
		return false
	}
	about := e.InvolvedObject
	if about.Kind == "Node" {
		return about.Name == node
	}
	pod, ok := state.Get[*corev1.Pod](tx, state.Key{Namespace: about.Namespace, Name: about.Name})
	ours := !ok || pod.UID != about.UID || pod.Spec.NodeName == node // an Event may outlive its Pod
	return about.Kind == "Pod" && e.Namespace == about.Namespace && ours
}

func writeEvent(tx *state.Txn, e *corev1.Event) {
	e = e.DeepCopy()
	if len(e.Message) > maxEventText {
		e.Message = strings.ToValidUTF8(e.Message[:maxEventText-len("…")], "") + "…"
	}
	before, ok := state.Get[*corev1.Event](tx, state.KeyOf(e))
	if !ok {
		e.ResourceVersion, e.UID = "", ""
		tx.Create(e)
		return
	}
	if before.InvolvedObject.UID != e.InvolvedObject.UID || before.Source != e.Source {
		return // it belongs to another object or component
	}
	e.ResourceVersion = before.ResourceVersion
	tx.Update(e)
}
