package api

import (
	"maps"
	"reflect"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// peerKind returns the networkKind for nodes. It also follows the Cluster, whose spec selects the nodes that run a
// router.
func peerKind() networkKind {
	kind := networkKindOf(link.KindPeer, peerDiffers, addPeer)
	ofNodes := kind.follow
	kind.follow = func(store *state.Store, from *state.Snapshot) networkFeed {
		ofCluster := func(c state.Change[*object.Cluster]) (refs []link.NetworkRef) {
			if reflect.DeepEqual(routerSpec(c.Old), routerSpec(c.New)) {
				return nil
			}
			for node := range state.List[*corev1.Node](store.View(), "") {
				refs = append(refs, link.NetworkRef{Kind: link.KindPeer, Name: node.Name})
			}
			return refs
		}
		return mergeFeeds(ofNodes(store, from), feedOf(state.Changes[*object.Cluster](store, from.Version), ofCluster))
	}
	return kind
}

func routerSpec(c *object.Cluster) object.RouterSpec {
	if c == nil || c.Spec.Router == nil {
		return object.RouterSpec{}
	}
	return *c.Spec.Router
}

// routers returns the settings of all routers.
func (v *networkView) routers() link.Routers {
	spec := routerSpec(clusterOf(v.snap))
	return link.Routers{
		AccessLog:      spec.AccessLog,
		LogQueries:     spec.LogQueries,
		TrustedProxies: spec.TrustedProxies,
	}
}

// peerDiffers reports whether a change of a Node matters to other nodes. Most changes do not: they only touch its
// conditions and heartbeat.
func peerDiffers(old, now *corev1.Node) bool {
	before, _ := peerOf(old)
	after, _ := peerOf(now)
	return before != after || old != nil && now != nil && !maps.Equal(old.Labels, now.Labels)
}

func addPeer(r state.Reader, node *corev1.Node, resp *link.NetworkResponse) bool {
	peer, ok := peerOf(node)
	if ok {
		peer.Router = object.RunsRouter(tables.Cluster(r), node)
		resp.Peers = append(resp.Peers, peer)
	}
	return ok
}
