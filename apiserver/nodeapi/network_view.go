package nodeapi

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// networkView is the network at one version of the store. It is immutable.
type networkView struct {
	snap     *state.Snapshot
	floor    state.Version   // log has all changes after this version
	log      []networkChange // grouped by view, oldest first; unsorted within a group
	newest   state.Version   // version of the newest change in log
	complete bool            // the network has been complete at least once, so nodes may replace their copy
	missing  []string        // see nodeproto.NetworkResponse.Missing

	*responseCache
}

// responseCache holds encoded responses. Views with the same network share one cache, since most changes of the store
// do not affect the network.
type responseCache struct {
	mu      sync.Mutex
	encoded map[state.Version][]byte // keyed by the node's last known version; guarded by mu
}

func newResponseCache() *responseCache { return &responseCache{encoded: map[state.Version][]byte{}} }

// networkChange is a change of an object in the network.
type networkChange struct {
	version state.Version
	ref     nodeproto.NetworkRef
}

func newNetworkView(snap *state.Snapshot) *networkView {
	return &networkView{
		snap:          snap,
		floor:         snap.Version,
		complete:      isNetworkComplete(snap),
		missing:       tables.LatestRevision(snap).Spec.MissingProjects(),
		responseCache: newResponseCache(),
	}
}

// next returns the view at snap, after changes. Views share one log, and each sees only its own part of it.
func (v *networkView) next(snap *state.Snapshot, changes []networkChange) *networkView {
	if !slices.Equal(v.missing, tables.LatestRevision(snap).Spec.MissingProjects()) {
		return newNetworkView(snap) // nodes must drop what they have kept, once its replacement is complete
	}
	complete := v.complete || isNetworkComplete(snap)
	if len(changes) == 0 && complete == v.complete {
		unchanged := *v
		unchanged.snap = snap
		return &unchanged
	}
	log := append(v.log, changes...)
	floor := v.floor
	newest := v.newest
	for _, c := range changes {
		newest = max(newest, c.version)
	}
	if kept := min(max(snap.ObjectCount(), minNetworkLog), maxNetworkLog); len(log) > 2*kept {
		trimmed := log[:len(log)-kept]
		for _, c := range trimmed {
			floor = max(floor, c.version)
		}
		log = append([]networkChange(nil), log[len(trimmed):]...)
	}
	return &networkView{
		snap:          snap,
		floor:         floor,
		log:           log,
		newest:        newest,
		complete:      complete,
		missing:       v.missing,
		responseCache: newResponseCache(),
	}
}

// isNetworkComplete reports whether the server has read the repository and knows which Pods the nodes run. A server
// that has lost its store must learn both again. Until then, it would tell nodes that routes and endpoints in use are
// gone.
func isNetworkComplete(r state.Reader) bool {
	cluster := replica.Cluster(r)
	return cluster.Status.Revision != "" && !object.IsRecovering(cluster) && everyServiceHasSlices(r)
}

// everyServiceHasSlices reports whether the endpoints controller has handled every Service at least once.
func everyServiceHasSlices(r state.Reader) bool {
	for svc := range state.List[*corev1.Service](r, "") {
		if len(svc.Spec.Selector) == 0 || svc.Spec.Type == corev1.ServiceTypeExternalName {
			continue
		}
		if !hasAny(state.ListBy(r, tables.SlicesByService, svc.Namespace+"/"+svc.Name)) {
			return false
		}
	}
	return true
}

// hasChangesSince reports whether a node that knows the network at version known has missed a change. known is 0 for a
// node that has not received the network yet.
func (v *networkView) hasChangesSince(known state.Version) bool {
	return known == 0 || known < v.floor || known < v.newest
}

// hasNewsFor reports whether the view can update a node that knows the network at version known. v may be nil.
func (v *networkView) hasNewsFor(known state.Version) bool {
	return v != nil && v.complete && v.snap.Version >= known && v.hasChangesSince(known)
}

// encodeSince returns the encoded response for a node that knows the network at version known.
func (v *networkView) encodeSince(store string, known state.Version) ([]byte, error) {
	if known < v.floor {
		known = 0
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if body, ok := v.encoded[known]; ok {
		return body, nil
	}
	resp := v.empty(store)
	if known == 0 {
		v.addAll(&resp)
	} else {
		v.addChanges(&resp, known)
	}
	body, err := json.Marshal(resp)
	if err != nil {
		return nil, fmt.Errorf("encode the network: %w", err)
	}
	v.encoded[known] = body
	return body, nil
}

// empty returns a response without objects.
func (v *networkView) empty(store string) nodeproto.NetworkResponse {
	return nodeproto.NetworkResponse{
		Store:    store,
		Version:  uint64(v.snap.Version),
		Ranges:   v.ranges(),
		Settings: replica.Cluster(v.snap).Network(),
		Routers:  v.routers(),
	}
}

func (v *networkView) ranges() nodeproto.Ranges {
	cluster := replica.Cluster(v.snap)
	ranges := nodeproto.Ranges{Pods: object.PodCIDR(cluster)}
	if services, err := object.ServiceRange(cluster); err == nil {
		ranges.Services = services.String()
	}
	return ranges
}

func (v *networkView) addAll(resp *nodeproto.NetworkResponse) {
	resp.Full, resp.Missing = true, v.missing
	for _, kind := range networkKinds {
		for _, ref := range kind.refs(v.snap) {
			kind.add(v.snap, ref, resp)
		}
	}
}

// addChanges adds each object that has changed since version known, once and as it is now.
func (v *networkView) addChanges(resp *nodeproto.NetworkResponse, known state.Version) {
	added := map[nodeproto.NetworkRef]bool{}
	for _, c := range v.log {
		if c.version <= known || added[c.ref] {
			continue
		}
		added[c.ref] = true
		if !networkKindNamed(c.ref.Kind).add(v.snap, c.ref, resp) {
			resp.Gone = append(resp.Gone, c.ref)
		}
	}
}
