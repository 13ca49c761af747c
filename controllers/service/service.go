// Package service allocates the cluster IPs and node ports of Services. Both are derived from the Service's
// namespace and name, so that a cluster rebuilt from its repository gets the same ones. It routes nothing.
// Start at reconcile.
package service

import (
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// burst is the number of writes after which a transaction ends. A Service that still fails causes no write.
const burst = 500

// reasonFailed is the Event reason for a Service that could not get an address or a node port.
const reasonFailed = "AllocationFailed"

// singletonKey is the only key. Each allocation depends on all other Services, so one worker looks at all of them.
var singletonKey = state.Key{Name: "services"}

// Controller returns the Service controller.
func Controller() engine.Controller {
	return engine.Controller{
		Name: "service",
		Triggers: []engine.Trigger{
			engine.Each(engine.FixedKey[*corev1.Service](singletonKey)),
			engine.Each(engine.FixedKey[*object.Cluster](singletonKey)),
		},
		Reconcile: reconcile,
	}
}

func reconcile(tx *state.Txn, _ state.Key, now time.Time) (time.Duration, error) {
	cidr, err := object.ServiceRange(tables.Cluster(tx))
	if err != nil {
		return 0, err
	}
	taken := allocationsOf(state.List[*corev1.Service](tx, ""))
	for _, svc := range slices.Collect(state.List[*corev1.Service](tx, "")) {
		if svc.DeletionTimestamp != nil || fullyAllocated(svc) && !isOutside(svc, cidr) {
			continue
		}
		if tx.Writes() >= burst {
			return engine.Soon, nil
		}
		allocate(tx, svc, cidr, taken, now)
	}
	return 0, nil
}

// isOutside reports whether a Service has its address from a serviceCIDR that a commit has replaced.
func isOutside(svc *corev1.Service, cidr netip.Prefix) bool {
	address, err := netip.ParseAddr(svc.Spec.ClusterIP)
	return err == nil && !cidr.Contains(address)
}

// allocate allocates what svc lacks. If nothing is free, it emits an Event and leaves that field empty.
func allocate(tx *state.Txn, svc *corev1.Service, cidr netip.Prefix, taken *allocations, now time.Time) {
	svc = svc.DeepCopy()
	if isOutside(svc, cidr) {
		svc.Spec.ClusterIP = ""
	}
	var problem error
	if svc.Spec.Type == corev1.ServiceTypeExternalName {
		svc.Spec.ClusterIP = ""
		svc.Spec.ClusterIPs = nil
		svc.Spec.IPFamilies = nil
		svc.Spec.IPFamilyPolicy = nil
	} else {
		problem = allocateClusterIP(&svc.Spec, state.KeyOf(svc), cidr, taken)
	}
	if err := allocateNodePorts(svc, taken); err != nil {
		problem = err
	}
	// Without the check, the Event's count would rise whenever any Service changes.
	events := event.For(tx, svc, "service-controller", now)
	if problem != nil && !events.Has(func(e *corev1.Event) bool { return e.Reason == reasonFailed }) {
		events.Warning(reasonFailed, problem.Error())
	}
	tx.Update(svc)
}
