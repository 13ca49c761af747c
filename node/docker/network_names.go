package docker

import (
	"maps"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/retention"
)

const (
	// predecessorWait is how long after its removal a service may keep its successor waiting for its address.
	predecessorWait = 2 * time.Minute
	// removedServiceTTL is how long the names of a removed service are remembered.
	removedServiceTTL = 24 * time.Hour
)

// serviceNames knows the names of Compose services, so that an address can follow a name to another service. Services
// are identified as by composeServiceOf. It is safe for concurrent use.
type serviceNames struct {
	mu      sync.Mutex
	current map[string][]networkName  // guarded by mu
	removed map[string]removedService // guarded by mu
}

type networkName struct{ network, name string }

type removedService struct {
	names []networkName
	at    time.Time
}

// SetServices tells the runtime all Services of the cluster. One that is only retained counts as removed.
func (n *serviceNames) SetServices(services map[types.NamespacedName]*corev1.Service) {
	current := map[string][]networkName{}
	for _, svc := range services {
		owner := svc.Spec.Selector[object.ComposeServiceLabel]
		if owner != "" && dockeropts.HasServiceNames(svc) && !retention.IsRetained(svc) {
			service := svc.Namespace + "/" + owner
			current[service] = append(current[service], namesOf(svc)...)
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.removed == nil {
		n.removed = map[string]removedService{}
	}
	for service, names := range n.current {
		n.removed[service] = removedService{names, time.Now()}
	}
	maps.DeleteFunc(n.removed, func(service string, r removedService) bool {
		_, exists := current[service]
		return exists || time.Since(r.at) > removedServiceTTL
	})
	n.current = current
}

func namesOf(svc *corev1.Service) (all []networkName) {
	names, _ := dockeropts.ServiceNamesOf(svc) // servers have validated them
	for _, on := range names.Networks {
		for _, name := range on.Names {
			all = append(all, networkName{on.Network, name})
		}
	}
	return all
}

// predecessorOf returns the removed service that had the most names of a service, and when it was removed. Of several,
// it is the last one. It returns "" if there is none.
func (n *serviceNames) predecessorOf(service string) (predecessor string, removedAt time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	most := 0
	for _, other := range slices.Sorted(maps.Keys(n.removed)) {
		r, shared := n.removed[other], 0
		for _, name := range n.current[service] {
			if slices.Contains(r.names, name) {
				shared++
			}
		}
		if shared > most || shared > 0 && shared == most && r.at.After(removedAt) {
			predecessor, removedAt, most = other, r.at, shared
		}
	}
	return predecessor, removedAt
}
