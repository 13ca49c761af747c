package nodeapi

import (
	"maps"
	"reflect"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// peerKind returns the networkKind for nodes. It also follows the Cluster, whose spec selects the nodes that run a
// router, and has the network's settings.
func peerKind() networkKind {
	kind := networkKindOf(nodeproto.KindPeer, peerDiffers, addPeer)
	nodeFeed := kind.follow
	kind.follow = func(store *state.Store, from *state.Snapshot) networkFeed {
		allPeers := func(c state.Change[*object.Cluster]) (refs []nodeproto.NetworkRef) {
			if reflect.DeepEqual(routerSpec(c.Old), routerSpec(c.New)) && c.Old.Network() == c.New.Network() {
				return nil
			}
			for node := range state.List[*corev1.Node](store.View(), "") {
				refs = append(refs, nodeproto.NetworkRef{Kind: nodeproto.KindPeer, Name: node.Name})
			}
			return refs
		}
		return mergeFeeds(nodeFeed(store, from), feedOf(state.Changes[*object.Cluster](store, from.Version), allPeers))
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
func (v *networkView) routers() nodeproto.RouterSettings {
	spec := routerSpec(replica.Cluster(v.snap))
	return nodeproto.RouterSettings{
		AccessLog:      spec.AccessLog,
		LogQueries:     spec.LogQueries,
		TrustedProxies: spec.TrustedProxies,
	}
}

// peerDiffers reports whether a change of a Node matters to other nodes. Most changes do not: they only touch its
// conditions and heartbeat.
func peerDiffers(old, cur *corev1.Node) bool {
	before, _ := peerOf(old)
	after, _ := peerOf(cur)
	return !reflect.DeepEqual(before, after) || old != nil && cur != nil && !maps.Equal(old.Labels, cur.Labels)
}

func addPeer(r state.Reader, node *corev1.Node, resp *nodeproto.NetworkResponse) bool {
	peer, ok := peerOf(node)
	if ok {
		peer.Router = object.RunsRouter(tables.Cluster(r), node)
		resp.Peers = append(resp.Peers, peer)
	}
	return ok
}
