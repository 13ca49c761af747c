// Package deployment rolls out new Pod templates by scaling ReplicaSets, within maxSurge and maxUnavailable. It stops
// no healthy Pod before its successor's image is on the node. It never changes a Pod itself. Start at reconcile.
package deployment

import (
	"fmt"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/event"
	"github.com/mainstay-cluster/mainstay/state/volumes"
)

// workers is more than one so that transactions of several Deployments share an entry of the log.
const workers = 8

// Controller returns the Deployment controller.
func Controller() engine.Controller {
	return engine.Controller{
		Name:    "deployment",
		Workers: workers,
		Triggers: append(podcontrol.OrderTriggers[*appsv1.Deployment](),
			engine.Each(engine.Self[*appsv1.Deployment]),
			engine.EachMany(ofReplicaSet),
			engine.EachMany(podcontrol.AwaitingImages[*appsv1.Deployment]),
		),
		Reconcile: reconcile,
	}
}

// rollout reconciles one Deployment in one transaction.
type rollout struct {
	tx      *state.Txn
	now     time.Time
	d       *appsv1.Deployment       // as it was read; never changed
	sets    []*appsv1.ReplicaSet     // its ReplicaSets, oldest first, with this transaction's changes
	current *appsv1.ReplicaSet       // the one with the Deployment's template; nil if there is none yet
	status  *appsv1.DeploymentStatus // to be written
	scaled  []string                 // messages about what was scaled, for one Event
	waits   string                   // which images are missing on which nodes; "" if none are
	held    string                   // which Job the rollout waits for; "" if none
}

func reconcile(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	d, ok := state.Get[*appsv1.Deployment](tx, key)
	if !ok || d.DeletionTimestamp != nil {
		return 0, nil
	}
	if known := withRestoredConfigChanges(tx, d); known != nil {
		tx.Update(known)
		return engine.Soon, nil
	}
	r := &rollout{
		tx:     tx,
		now:    now.Truncate(time.Second),
		d:      d,
		status: d.Status.DeepCopy(),
	}
	r.claim()
	r.find()
	r.held = r.heldBy()
	r.noteHold()
	r.notePause()
	if err := r.act(); err != nil {
		return 0, err
	}
	if tx.Writes() > 0 {
		tx.Require(d) // A new template or scale makes this transaction a conflict.
	}
	r.emitEvent()
	return r.report(), nil
}

// act performs one step of the rollout. Its writes trigger the next step.
func (r *rollout) act() error {
	if r.current != nil {
		r.annotateCurrent()
	}
	switch {
	case r.d.Spec.Paused:
		r.rescale()
		r.cleanUp()
	case r.held != "":
		r.hold()
	case r.current != nil && r.scaleChanged():
		r.rescale()
	case r.d.Spec.Strategy.Type == appsv1.RecreateDeploymentStrategyType, r.writesAlone():
		r.recreate()
	case r.rolling():
		r.roll()
	default:
		return fmt.Errorf("strategy type %q is neither RollingUpdate nor Recreate", r.d.Spec.Strategy.Type)
	}
	return nil
}

func (r *rollout) rolling() bool {
	return r.d.Spec.Strategy.Type == appsv1.RollingUpdateDeploymentStrategyType && !r.writesAlone()
}

// writesAlone reports whether the Deployment has a single Pod that writes to an unshared volume. The Pod may be a
// database: if its replacement started before it ended, both would write to the same files and corrupt them. Kubernetes
// allows that if both Pods are on one node.
func (r *rollout) writesAlone() bool {
	return r.wanted() <= 1 && volumes.WritesAlone(r.tx, r.d.Namespace, &r.d.Spec.Template.Spec)
}

// emitEvent emits one Event about everything that was scaled.
func (r *rollout) emitEvent() {
	if len(r.scaled) == 0 {
		return
	}
	event.Emit(r.tx, event.Event{
		About:   r.d,
		From:    "deployment-controller",
		Type:    corev1.EventTypeNormal,
		Reason:  "ScalingReplicaSet",
		Message: strings.Join(r.scaled, "; "),
	}, r.now)
}
