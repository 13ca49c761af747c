package sched

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// siblingCounts counts the Pods of one owner at a time, by host and by zone. It implements the default spread
// constraints for Pods with a controller. Nearly all Pods use these, so this fast path avoids the cost of selectors and
// domain counters.
type siblingCounts struct {
	reader   state.Reader
	byName   map[string]int32
	zones    topology
	reserved []*podInfo            // the Pods of reservations
	owners   map[types.UID][]int32 // the node of each Pod, by owner; filled lazily

	owner     types.UID
	onNode    []int32
	inZone    []int32
	maxOnNode int32 // the highest of onNode
	maxInZone int32 // the highest of inZone
}

func newSiblingCounts(r state.Reader, nodes nodeSet, zones *topology) siblingCounts {
	return siblingCounts{
		reader: r,
		byName: nodes.byName,
		zones:  *zones,
		owners: map[types.UID][]int32{},
		onNode: make([]int32, len(nodes.nodes)),
		inZone: make([]int32, zones.numDomains),
	}
}

// countPodsOf makes s count the Pods of owner.
func (s *siblingCounts) countPodsOf(owner types.UID) {
	if s.owner == owner {
		return
	}
	for _, i := range s.owners[s.owner] {
		s.onNode[i], s.inZone[s.zones.domain[i]] = 0, 0
	}
	s.owner = owner
	s.maxOnNode, s.maxInZone = 0, 0
	if owner == "" {
		return
	}
	if _, known := s.owners[owner]; !known {
		s.owners[owner] = s.nodesOf(owner)
	}
	for _, i := range s.owners[owner] {
		s.add(i)
	}
}

func (s *siblingCounts) add(node int32) {
	zone := s.zones.domain[node]
	s.onNode[node]++
	s.inZone[zone]++
	s.maxOnNode = max(s.maxOnNode, s.onNode[node])
	s.maxInZone = max(s.maxInZone, s.inZone[zone])
}

// addPod counts a new Pod of owner on node i.
func (s *siblingCounts) addPod(owner types.UID, i int32) {
	s.countPodsOf(owner)
	s.owners[owner] = append(s.owners[owner], i)
	s.add(i)
}

// penalties returns how much a node's score drops for each sibling on the node, and for each sibling in the
// node's zone. Siblings are Pods with the same owner as the incoming Pod.
func (s *siblingCounts) penalties(in *incomingPod) (perNode, perZone float64) {
	if !in.defaultSpread {
		return 0, 0
	}
	s.countPodsOf(in.owner)
	if s.maxOnNode == 0 {
		return 0, 0
	}
	perNode = domainWeight(len(s.onNode))
	if s.zones.numDomains > 1 {
		perZone = domainWeight(s.zones.numDomains)
	}
	scale := weightSpread * 100 / (perNode*float64(s.maxOnNode) + perZone*float64(s.maxInZone))
	return perNode * scale, perZone * scale
}

// penalty returns how much node i's score falls, given the results of penalties.
func (s *siblingCounts) penalty(i int32, perNode, perZone float64) float64 {
	return perNode*float64(s.onNode[i]) + perZone*float64(s.inZone[s.zones.domain[i]])
}

// nodesOf returns the node of each Pod of the owner; a node that has several is listed several times.
func (s *siblingCounts) nodesOf(owner types.UID) []int32 {
	var found []int32
	for p := range state.ListBy(s.reader, tables.PodsByOwner, string(owner)) {
		if i, bound := s.byName[p.Spec.NodeName]; bound && !podstatus.PodFinished(p) {
			found = append(found, i)
		}
	}
	for _, r := range s.reserved {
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
