package sched

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// siblingCounts counts the Pods of one owner at a time, by host and by zone. It implements the default spread
// constraints for Pods with a controller. Nearly all Pods use these, so this fast path avoids the cost of selectors and
// domain counters.
type siblingCounts struct {
	owner     types.UID
	onNode    []int32
	inZone    []int32
	maxOnNode int32 // the highest of onNode
	maxInZone int32 // the highest of inZone
}

// countPodsOf resets v.siblings to count the Pods of owner.
func (v *clusterView) countPodsOf(owner types.UID) {
	s := &v.siblings
	if s.owner == owner {
		return
	}
	for _, i := range v.owners[s.owner] {
		s.onNode[i], s.inZone[v.zones.domain[i]] = 0, 0
	}
	s.owner = owner
	s.maxOnNode, s.maxInZone = 0, 0
	if owner == "" {
		return
	}
	if _, known := v.owners[owner]; !known {
		v.owners[owner] = v.nodesOf(owner)
	}
	for _, i := range v.owners[owner] {
		s.add(i, v.zones.domain[i])
	}
}

func (s *siblingCounts) add(node, zone int32) {
	s.onNode[node]++
	s.inZone[zone]++
	s.maxOnNode = max(s.maxOnNode, s.onNode[node])
	s.maxInZone = max(s.maxInZone, s.inZone[zone])
}

// addSibling counts a new Pod of owner on node i.
func (v *clusterView) addSibling(owner types.UID, i int32) {
	v.countPodsOf(owner)
	v.owners[owner] = append(v.owners[owner], i)
	v.siblings.add(i, v.zones.domain[i])
}

// siblingPenalties returns how much a node's score drops for each sibling on the node, and for each sibling in the
// node's zone. Siblings are Pods with the same owner as the incoming Pod.
func (v *clusterView) siblingPenalties(in *incomingPod) (perNode, perZone float64) {
	if !in.defaultSpread {
		return 0, 0
	}
	v.countPodsOf(in.owner)
	if v.siblings.maxOnNode == 0 {
		return 0, 0
	}
	perNode = domainWeight(len(v.nodes))
	if v.zones.numDomains > 1 {
		perZone = domainWeight(v.zones.numDomains)
	}
	scale := weightSpread * 100 / (perNode*float64(v.siblings.maxOnNode) + perZone*float64(v.siblings.maxInZone))
	return perNode * scale, perZone * scale
}

// siblingPenalty returns how much node i's score falls, given the results of siblingPenalties.
func (v *clusterView) siblingPenalty(i int32, perNode, perZone float64) float64 {
	return perNode*float64(v.siblings.onNode[i]) + perZone*float64(v.siblings.inZone[v.zones.domain[i]])
}

// nodesOf returns the node of each Pod of the owner; a node that has several is listed several times.
func (v *clusterView) nodesOf(owner types.UID) []int32 {
	var found []int32
	for p := range state.ListBy(v.reader, tables.PodsByOwner, string(owner)) {
		if i, bound := v.byName[p.Spec.NodeName]; bound && !object.PodFinished(p) {
			found = append(found, i)
		}
	}
	for _, r := range v.reservations {
		if ownerOf(r.pod) == owner {
			found = append(found, r.node)
		}
	}
	return found
}

func ownerOf(p *corev1.Pod) types.UID {
	if ref := metav1.GetControllerOfNoCopy(p); ref != nil {
		return ref.UID
	}
	return ""
}
