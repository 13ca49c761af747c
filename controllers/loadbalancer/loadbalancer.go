// Package loadbalancer exposes Services of type LoadBalancer outside the cluster: each gets either its ports on all
// nodes or an address of its own. A Service's status lists where it is reachable and any problems. The package routes
// no traffic. Start at reconcile; allocate assigns the ports and addresses.
package loadbalancer

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// burst is the maximum number of Services that one transaction changes.
const burst = 200

// singletonKey is the only key: which ports and addresses a Service gets depends on all other Services.
var singletonKey = state.Key{Name: "balancers"}

// Controller returns the controller of LoadBalancers.
func Controller() engine.Controller {
	return engine.Controller{
		Name: "balancer",
		Triggers: []engine.Trigger{
			engine.EachIgnoreStatus(engine.FixedKey[*corev1.Service](singletonKey)),
			engine.Each(engine.FixedKey[*object.Cluster](singletonKey)),
			engine.Each(engine.FixedKey[*corev1.Node](singletonKey)),
			engine.EachMany(localEndpoints),
		},
		Reconcile: reconcile,
	}
}

// localEndpoints triggers a reconcile if the slice belongs to a LoadBalancer with externalTrafficPolicy Local.
func localEndpoints(r state.Reader, s *discoveryv1.EndpointSlice, add func(state.Key)) {
	key := state.Key{Namespace: s.Namespace, Name: s.Labels[discoveryv1.LabelServiceName]}
	if svc, ok := state.Get[*corev1.Service](r, key); ok && isLoadBalancer(svc) && isLocal(svc) {
		add(singletonKey)
	}
}

func isLoadBalancer(svc *corev1.Service) bool {
	return svc.Spec.Type == corev1.ServiceTypeLoadBalancer && svc.DeletionTimestamp == nil
}

func isLocal(svc *corev1.Service) bool {
	return svc.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal
}

func reconcile(tx *state.Txn, _ state.Key, now time.Time) (time.Duration, error) {
	var balancers, former []*corev1.Service
	for svc := range state.List[*corev1.Service](tx, "") {
		switch {
		case isLoadBalancer(svc):
			balancers = append(balancers, svc)
		case traffic.HasBalancerAllocation(svc) || len(svc.Status.LoadBalancer.Ingress) > 0:
			former = append(former, svc)
		}
	}
	if len(balancers)+len(former) == 0 {
		return 0, nil
	}
	ranges, err := traffic.BalancerRanges(tables.Cluster(tx))
	if err != nil {
		return 0, err
	}
	slices.SortFunc(balancers, olderFirst)
	hosts := hostsOf(state.List[*corev1.Node](tx, ""))
	allocations := allocate(balancers, ranges, reservedAddresses(tx))
	for _, svc := range former {
		updateService(tx, svc, allocation{}, nil, now)
	}
	for i, svc := range balancers {
		if tx.Writes() >= burst {
			return engine.Soon, nil
		}
		updateService(tx, svc, allocations[i], servingHosts(tx, svc, hosts), now)
	}
	return 0, nil
}

// olderFirst orders Services by when they were created.
func olderFirst(a, b *corev1.Service) int {
	return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), state.KeyOf(a).Compare(state.KeyOf(b)))
}
