package api

import (
	"encoding/json"
	"fmt"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/object/kube"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// networkView is the network at one version of the store. It is immutable.
type networkView struct {
	snap    *state.Snapshot
	floor   state.Version   // log has all changes after this version
	log     []networkChange // grouped by view, oldest first; unsorted within a group
	newest  state.Version   // version of the newest change in log
	settled bool            // the network has been complete once, so nodes may replace their copy

	*answers
}

// answers holds encoded answers. Views with the same network share them, since most changes of the store do not affect
// the network.
type answers struct {
	mu      sync.Mutex
	encoded map[state.Version][]byte // by the version that the node knows; guarded by mu
}

func newAnswers() *answers { return &answers{encoded: map[state.Version][]byte{}} }

// networkChange is a change of an object in the network.
type networkChange struct {
	version state.Version
	ref     link.NetworkRef
}

func newNetworkView(snap *state.Snapshot) *networkView {
	return &networkView{
		snap:    snap,
		floor:   snap.Version,
		settled: allIsKnown(snap),
		answers: newAnswers(),
	}
}

// next returns the view at snap, after changes. Views share one log, and each sees only its own part of it.
func (v *networkView) next(snap *state.Snapshot, changes []networkChange) *networkView {
	settled := v.settled || allIsKnown(snap)
	if len(changes) == 0 && settled == v.settled {
		same := *v
		same.snap = snap
		return &same
	}
	log := append(v.log, changes...)
	floor := v.floor
	newest := v.newest
	for _, c := range changes {
		newest = max(newest, c.version)
	}
	if len(log) > 2*maxNetworkLog {
		gone := log[:len(log)-maxNetworkLog]
		for _, c := range gone {
			floor = max(floor, c.version)
		}
		log = append([]networkChange(nil), log[len(gone):]...)
	}
	return &networkView{
		snap:    snap,
		floor:   floor,
		log:     log,
		newest:  newest,
		settled: settled,
		answers: newAnswers(),
	}
}

// allIsKnown reports whether the server has read the repository and knows which Pods the nodes run. A server that has
// lost its store must learn both again. Until then, it would tell nodes that routes and endpoints in use are gone.
func allIsKnown(r state.Reader) bool {
	cluster := clusterOf(r)
	return cluster.Status.Revision != "" && !object.IsRecovering(cluster) && everyServiceHasSlices(r)
}

// everyServiceHasSlices reports whether the endpoints controller has handled every Service at least once.
func everyServiceHasSlices(r state.Reader) bool {
	for svc := range state.List[*corev1.Service](r, "") {
		if len(svc.Spec.Selector) == 0 || svc.Spec.Type == corev1.ServiceTypeExternalName {
			continue
		}
		has := false
		for range state.ListBy(r, tables.SlicesByService, svc.Namespace+"/"+svc.Name) {
			has = true
			break
		}
		if !has {
			return false
		}
	}
	return true
}

// differs reports whether a node that knows the network at version known has missed a change. known is 0 for a node
// that knows nothing.
func (v *networkView) differs(known state.Version) bool {
	return known == 0 || known < v.floor || known < v.newest
}

// since returns the encoded answer for a node that knows the network at version known.
func (v *networkView) since(store string, known state.Version) ([]byte, error) {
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
		v.everything(&resp)
	} else {
		v.changes(&resp, known)
	}
	body, err := json.Marshal(resp)
	if err != nil {
		return nil, fmt.Errorf("encode the network: %w", err)
	}
	v.encoded[known] = body
	return body, nil
}

// empty returns an answer without objects.
func (v *networkView) empty(store string) link.NetworkResponse {
	return link.NetworkResponse{
		Store:   store,
		Version: uint64(v.snap.Version),
		Ranges:  v.ranges(),
		Routers: v.routers(),
	}
}

func (v *networkView) ranges() link.Ranges {
	cluster := clusterOf(v.snap)
	ranges := link.Ranges{Pods: kube.PodCIDR(cluster)}
	if services, err := kube.ServiceRange(cluster); err == nil {
		ranges.Services = services.String()
	}
	return ranges
}

func (v *networkView) everything(resp *link.NetworkResponse) {
	resp.Whole = true
	for _, kind := range networkKinds {
		for ref := range kind.refs(v.snap) {
			kind.add(v.snap, ref, resp)
		}
	}
}

// changes adds each object that has changed since version known, once and as it is now.
func (v *networkView) changes(resp *link.NetworkResponse, known state.Version) {
	done := map[link.NetworkRef]bool{}
	for _, c := range v.log {
		if c.version <= known || done[c.ref] {
			continue
		}
		done[c.ref] = true
		if !kindNamed(c.ref.Kind).add(v.snap, c.ref, resp) {
			resp.Gone = append(resp.Gone, c.ref)
		}
	}
}
