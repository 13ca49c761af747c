package link

import (
	"cmp"
	"reflect"
	"slices"

	"k8s.io/apimachinery/pkg/types"
)

// Merge applies a server's answer to n and returns what has changed. It ignores kinds that it does not know.
func (n *Network) Merge(resp *NetworkResponse) NetworkChange {
	if resp.Whole {
		*n = *NewNetwork()
	}
	changed := NetworkChange{Whole: n.Ranges != resp.Ranges}
	n.Ranges = resp.Ranges
	changed.Peers = !reflect.DeepEqual(n.Routers, resp.Routers) // only routers care, and changes are rare
	n.Routers = resp.Routers
	for _, kind := range networkKinds {
		for _, gone := range resp.Gone {
			if gone.Kind == kind.name {
				kind.remove(n, types.NamespacedName{Namespace: gone.Namespace, Name: gone.Name}, &changed)
			}
		}
		kind.put(n, resp, &changed)
	}
	if resp.Whole {
		return NetworkChange{Whole: true}
	}
	slices.SortFunc(changed.Services, func(a, b types.NamespacedName) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	changed.Services = slices.Compact(changed.Services)
	slices.Sort(changed.Hosts)
	changed.Hosts = slices.Compact(changed.Hosts)
	return changed
}

// Response returns all of n in the form of a server's answer.
func (n *Network) Response(store string, version uint64) NetworkResponse {
	resp := NetworkResponse{
		Store:   store,
		Version: version,
		Ranges:  n.Ranges,
		Routers: n.Routers,
		Whole:   true,
	}
	for _, kind := range networkKinds {
		kind.list(n, &resp)
	}
	return resp
}
