package nodeapi

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/addon/traefik/traefikapi"
	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// hostsOfIngressRoute maps a change of an IngressRoute to its old and new hosts. A rule that names no host is part of
// all hosts.
func hostsOfIngressRoute(store *state.Store) func(state.Change[*traefikapi.IngressRoute]) []nodeproto.NetworkRef {
	all := allHosts[*traefikapi.IngressRoute](store)
	return func(c state.Change[*traefikapi.IngressRoute]) []nodeproto.NetworkRef {
		var keys []string
		for _, route := range []*traefikapi.IngressRoute{c.Old, c.New} {
			if route != nil {
				keys = append(keys, rules.RouteKeys(route)...)
			}
		}
		refs := hostRefs(slices.Values(keys))
		if slices.Contains(keys, ingress.Key(ingress.AnyHost, rules.HTTPPort)) {
			refs = append(refs, all(c)...)
		}
		return refs
	}
}

// allHosts maps the first change of each transaction to all hosts. It is for kinds that any host may depend on.
func allHosts[T object.Object](store *state.Store) func(state.Change[T]) []nodeproto.NetworkRef {
	var last state.Version
	return func(c state.Change[T]) []nodeproto.NetworkRef {
		if c.Version == last {
			return nil
		}
		last = c.Version
		return hostRefs(hosts.Keys(store.View()))
	}
}

// routersFor returns a function that maps any change of a kind to all nodes with a router, since they may need other
// Secrets now.
func routersFor[T object.Object](h *Handler) func(state.Change[T]) []string {
	return func(state.Change[T]) []string { return h.routerNodes() }
}
