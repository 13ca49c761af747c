package sched

import (
	"cmp"
	"math"
)

// The weights of the partial scores, which go from 0 to 100. They are kube-scheduler's.
const (
	weightTaints         = 3 // fewer PreferNoSchedule taints that the Pod does not tolerate
	weightSpread         = 2 // fewer matching Pods on the host, in the zone or in another domain
	weightPodAffinity    = 2 // nearer to the Pods that it prefers, and further from those that it avoids
	weightNodeAffinity   = 2 // a better match of the preferred node affinity
	weightLeastAllocated = 1 // more free cpu and memory
	weightBalanced       = 1 // cpu and memory used to the same degree
	weightMostAllocated  = 2 // less free cpu and memory; with bin packing, replaces the two weights above
)

// These exceed all partial scores together, so such a node is the last resort.
const (
	pressurePenalty = 10_000 // the node is low on memory, disk space or process IDs
	drainPenalty    = 20_000 // the node would evict the Pod again
)

// scorer ranks the nodes for one incoming Pod at a time.
type scorer struct {
	nodeSet
	scored   *incomingPod // the Pod for which scores is valid
	scores   []float64    // the score of each node; see scoreNode
	feasible []nodeScore  // reused by bestNodeWithInterPodRules
	siblings siblingCounts
}

// bestNode returns the index of the node with the highest score for the incoming Pod, or -1 if no node has room.
func (s *scorer) bestNode(in *incomingPod) int {
	// A Pod that names its node, or is nominated for one, needs no scores.
	if i, ok := s.byName[cmp.Or(in.requiredNode, in.pod.Status.NominatedNodeName)]; ok && s.isFeasible(i, in) {
		return int(i)
	}
	if in.requiredNode != "" {
		return -1
	}
	s.scoreNodes(in)
	if in.interPod != nil {
		return s.bestNodeWithInterPodRules(in)
	}
	perNode, perZone := s.siblings.penalties(in)
	best, highest := -1, math.Inf(-1)
	for _, i := range in.class.allowed {
		// The penalty only lowers a score, so most nodes are ruled out before it is computed.
		if s.scores[i] <= highest {
			continue
		}
		if score := s.scores[i] - s.siblings.penalty(i, perNode, perZone); score > highest {
			best, highest = int(i), score
		}
	}
	return best
}

// bestNodeWithInterPodRules is like bestNode, for a Pod whose placement depends on other Pods.
func (s *scorer) bestNodeWithInterPodRules(in *incomingPod) int {
	s.feasible = s.feasible[:0]
	for _, i := range in.class.allowed {
		if !math.IsInf(s.scores[i], -1) && in.interPod.filter(i) == "" {
			s.feasible = append(s.feasible, nodeScore{node: i})
		}
	}
	in.interPod.score(s.feasible)
	perNode, perZone := s.siblings.penalties(in)
	best, highest := -1, math.Inf(-1)
	for _, r := range s.feasible {
		if score := s.scores[r.node] + r.score - s.siblings.penalty(r.node, perNode, perZone); score > highest {
			best, highest = int(r.node), score
		}
	}
	return best
}

// scoreNodes fills scores for the incoming Pod. It reuses the previous Pod's scores if both Pods score the same, as
// Pods of one template do: reserve has already updated the only node that changed since.
func (s *scorer) scoreNodes(in *incomingPod) {
	if s.scored != nil && s.scored.scoresLike(in) {
		return
	}
	s.scored = in
	for _, i := range in.class.allowed {
		s.scores[i] = s.scoreNode(i, in)
	}
}

// scoreNode returns how well node i suits the incoming Pod, apart from spreading: -Inf if the node has no room.
func (s *scorer) scoreNode(i int32, in *incomingPod) float64 {
	n := &s.nodes[i]
	if !n.fits(in) {
		return math.Inf(-1)
	}
	return n.resourceScore(in) + in.class.scores[i]
}

// resourceScore rates how free and how evenly used the node's cpu and memory would be with the incoming Pod on it.
func (n *nodeInfo) resourceScore(in *incomingPod) float64 {
	usedCPU := min(1, (n.nonZeroRequested[cpu]+in.nonZeroRequests[cpu])*n.inverseCapacity[cpu])
	usedMemory := min(1, (n.nonZeroRequested[memory]+in.nonZeroRequests[memory])*n.inverseCapacity[memory])
	if in.binPacking {
		return weightMostAllocated * 100 * (usedCPU + usedMemory) / 2
	}
	leastAllocated := 100 * (2 - usedCPU - usedMemory) / 2
	balanced := 100 * (1 - math.Abs(usedCPU-usedMemory)/2)
	return weightLeastAllocated*leastAllocated + weightBalanced*balanced
}

// rescore updates the score of a node whose free resources have changed.
func (s *scorer) rescore(i int32) {
	if s.scored != nil {
		s.scores[i] = s.scoreNode(i, s.scored)
	}
}
