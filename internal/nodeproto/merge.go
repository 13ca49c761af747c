package nodeproto

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// Merge applies a server's response to n and returns what has changed. Unknown kinds are ignored.
func (n *Network) Merge(resp *NetworkResponse) NetworkChange {
	if resp.Full {
		kept := n.objectsIn(resp.Missing)
		*n = *NewNetwork()
		n.put(&kept, &NetworkChange{})
	}
	changed := NetworkChange{Full: n.Ranges != resp.Ranges || n.Settings != resp.Settings}
	n.Ranges = resp.Ranges
	n.Settings = resp.Settings
	changed.Peers = !reflect.DeepEqual(n.Routers, resp.Routers) // only routers care, and changes are rare
	n.Routers = resp.Routers
	for _, gone := range resp.Gone {
		n.remove(gone, &changed)
	}
	n.put(resp, &changed)
	if resp.Full {
		return NetworkChange{Full: true}
	}
	slices.SortFunc(changed.Services, func(a, b types.NamespacedName) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	changed.Services = slices.Compact(changed.Services)
	slices.Sort(changed.Hosts)
	changed.Hosts = slices.Compact(changed.Hosts)
	return changed
}

// objectsIn returns the Services, slices, policies and hosts of some namespaces.
func (n *Network) objectsIn(namespaces []string) (found NetworkResponse) {
	for _, namespace := range namespaces {
		for key, svc := range n.Services {
			if key.Namespace == namespace {
				found.Services = append(found.Services, *svc)
				found.EndpointSlices = append(found.EndpointSlices, copiesOf(n.Slices[key])...)
			}
		}
		for key, policy := range n.Policies {
			if key.Namespace == namespace {
				found.Policies = append(found.Policies, *policy)
			}
		}
		for _, host := range n.Hosts {
			if slices.ContainsFunc(host.Rules, func(r ingress.Rule) bool { return r.Origin.Namespace == namespace }) {
				found.Hosts = append(found.Hosts, *host)
			}
		}
	}
	return found
}

// Response returns all of n in the form of a server's response.
func (n *Network) Response(store string, version uint64) NetworkResponse {
	resp := NetworkResponse{
		Store:    store,
		Version:  version,
		Ranges:   n.Ranges,
		Settings: n.Settings,
		Routers:  n.Routers,
		Full:     true,
		Peers:    slices.Collect(maps.Values(n.Peers)),
		Services: copiesOf(n.Services),
		Policies: copiesOf(n.Policies),
		Hosts:    copiesOf(n.Hosts),
	}
	for _, byName := range n.Slices {
		resp.EndpointSlices = append(resp.EndpointSlices, copiesOf(byName)...)
	}
	for token, response := range n.Challenges {
		resp.Challenges = append(resp.Challenges, Challenge{Token: token, KeyAuthorization: response})
	}
	return resp
}

func copiesOf[K comparable, V any](objects map[K]*V) (copies []V) {
	for _, o := range objects {
		copies = append(copies, *o)
	}
	return copies
}
