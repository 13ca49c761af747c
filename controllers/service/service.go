// Package service allocates the cluster addresses and node ports of Services. Both are derived from the Service's
// namespace and name, so that a cluster rebuilt from its repository gets the same ones. It routes nothing.
// Start at reconcile.
package service

import (
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/object/kube"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/event"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// burst is how many Services one transaction changes at most.
const burst = 500

// reasonFailed is the Event reason for a Service that could not get an address or a node port.
const reasonFailed = "AllocationFailed"

// everything is the only key. What a Service can get depends on all others, so one worker looks at all of them.
var everything = state.Key{Name: "services"}

// Controller returns the Service controller.
func Controller() engine.Controller {
	return engine.Controller{
		Name:    "service",
		Workers: 1,
		Triggers: []engine.Trigger{
			engine.Each(engine.To[*corev1.Service](everything)),
			engine.Each(engine.To[*object.Cluster](everything)),
		},
		Reconcile: reconcile,
	}
}

func reconcile(tx *state.Txn, _ state.Key, now time.Time) (time.Duration, error) {
	cidr, err := kube.ServiceRange(tables.Cluster(tx))
	if err != nil {
		return 0, err
	}
	taken := takenBy(state.List[*corev1.Service](tx, ""))
	var changed []*corev1.Service
	for svc := range state.List[*corev1.Service](tx, "") {
		if svc.DeletionTimestamp == nil && !settled(svc) {
			changed = append(changed, svc)
		}
	}
	for _, svc := range changed[:min(len(changed), burst)] {
		fill(tx, svc, cidr, taken, now)
	}
	if len(changed) > burst {
		return engine.Soon, nil
	}
	return 0, nil
}

// fill allocates what svc lacks. If nothing is free, it emits an Event and leaves that field empty.
func fill(tx *state.Txn, svc *corev1.Service, cidr netip.Prefix, taken *taken, now time.Time) {
	svc = svc.DeepCopy()
	var problem error
	if svc.Spec.Type == corev1.ServiceTypeExternalName {
		svc.Spec.ClusterIP = ""
		svc.Spec.ClusterIPs = nil
		svc.Spec.IPFamilies = nil
		svc.Spec.IPFamilyPolicy = nil
	} else {
		problem = fillAddress(&svc.Spec, state.KeyOf(svc), cidr, taken)
	}
	if err := fillPorts(&svc.Spec, state.KeyOf(svc), taken); err != nil {
		problem = err
	}
	if problem != nil && !failureKnown(tx, svc) {
		event.Emit(tx, event.Event{
			About:   svc,
			From:    "service-controller",
			Type:    corev1.EventTypeWarning,
			Reason:  reasonFailed,
			Message: problem.Error(),
		}, now)
	}
	tx.Update(svc)
}
