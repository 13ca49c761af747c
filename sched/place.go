// Package sched chooses a node for each unbound Pod. Place is pure and holds the rules; Bind places all Pods of a
// transaction, preempts others where necessary, and writes the results; Run follows the store and binds. Nothing here
// talks to nodes. Start at Place.
package sched

import (
	"cmp"
	"math"

	corev1 "k8s.io/api/core/v1"
)

// The weights of the partial scores, which go from 0 to 100. They are kube-scheduler's.
const (
	weightTaints      = 3 // fewer PreferNoSchedule taints that the Pod does not tolerate
	weightSpread      = 2 // fewer Pods of its kind on the host, in the zone or in another domain
	weightPodAffinity = 2 // nearer to the Pods that it prefers, and further from those that it avoids
	weightAffinity    = 2 // a better match of the preferred node affinity
	weightLeast       = 1 // more free cpu and memory
	weightBalanced    = 1 // cpu and memory used to the same degree
	weightPacked      = 2 // less free cpu and memory; for Pods that pack, it replaces the two above
)

// Place returns the name of the best node for the Pod, or "" and why each node was rejected. It reserves nothing.
// The same view and Pod always give the same node; of equally good nodes it takes the first by name.
func Place(v *View, pod *corev1.Pod) (string, Reasons) {
	i, why := v.choose(v.demand(pod))
	if i < 0 {
		return "", why
	}
	return v.nodes[i].object.Name, nil
}

// choose returns the index of the best node for d, or -1 and why each node was rejected.
func (v *View) choose(d *demand) (int, Reasons) {
	if why, known := v.hopeless[d.failureKey()]; known {
		return -1, why
	}
	if i := v.best(d); i >= 0 {
		return i, nil
	}
	why := v.reasons(d)
	if d.repeatable() { // Placing Pods frees no room, so no later Pod like this one will fit either.
		v.hopeless[d.failureKey()] = why
	}
	return -1, why
}

// best returns the index of the node with the highest score for d, or -1 if no node has room.
func (v *View) best(d *demand) int {
	// A Pod that names its node, or has had room made on one, needs no scores.
	if i, ok := v.byName[cmp.Or(d.named, d.pod.Status.NominatedNodeName)]; ok && v.accepts(i, d) {
		return int(i)
	}
	if d.named != "" {
		return -1
	}
	v.scoreFor(d)
	if d.peers != nil {
		return v.bestAmongPeers(d)
	}
	perNode, perZone := v.siblingPenalties(d)
	best, highest := -1, math.Inf(-1)
	for _, i := range d.class.allowed {
		// The penalty only lowers a score, so most nodes are out before it is computed.
		if v.scores[i] <= highest {
			continue
		}
		if score := v.scores[i] - v.siblingPenalty(i, perNode, perZone); score > highest {
			best, highest = int(i), score
		}
	}
	return best
}

// bestAmongPeers is like best, for a Pod whose placement depends on other Pods.
func (v *View) bestAmongPeers(d *demand) int {
	v.ratings = v.ratings[:0]
	for _, i := range d.class.allowed {
		if !math.IsInf(v.scores[i], -1) && d.peers.excludes(i) == "" {
			v.ratings = append(v.ratings, rating{node: i})
		}
	}
	d.peers.rate(v.ratings)
	perNode, perZone := v.siblingPenalties(d)
	best, highest := -1, math.Inf(-1)
	for _, r := range v.ratings {
		if score := v.scores[r.node] + r.score - v.siblingPenalty(r.node, perNode, perZone); score > highest {
			best, highest = int(r.node), score
		}
	}
	return best
}

// accepts reports whether node i passes all filters for d.
func (v *View) accepts(i int32, d *demand) bool { return v.nodes[i].fits(d) && v.excludes(i, d) == "" }

// excludes returns why d may not use node i even if it has room, or "" if it may.
func (v *View) excludes(i int32, d *demand) string {
	switch {
	case d.named != "" && d.named != v.nodes[i].object.Name:
		return unmatched
	case d.class.excluded[i] != "" || d.peers == nil:
		return d.class.excluded[i]
	}
	return d.peers.excludes(i)
}

// scoreFor fills scores for d. It keeps them if the Pod before d was like it, as Pods of one template are: reserve has
// updated the only node that changed since.
func (v *View) scoreFor(d *demand) {
	if v.scored != nil && v.scored.scoresLike(d) {
		return
	}
	v.scored = d
	for _, i := range d.class.allowed {
		v.scores[i] = v.score(i, d)
	}
}

// score returns how well node i suits d, apart from spreading: -Inf if the node has no room.
func (v *View) score(i int32, d *demand) float64 {
	n := &v.nodes[i]
	if !n.fits(d) {
		return math.Inf(-1)
	}
	return n.resourceScore(d) + d.class.scores[i]
}

// fits reports whether the node has room for d.
func (n *node) fits(d *demand) bool {
	if n.free[pods] < 1 || n.isShort(d, cpu) || n.isShort(d, memory) || n.isShort(d, disk) {
		return false
	}
	return d.simple() || n.fitsRest(d)
}

// isShort reports whether the node has too little of resource r for d. A Pod that requests none of it fits even on an
// overcommitted node.
func (n *node) isShort(d *demand, r int) bool {
	return d.amount[r] > 0 && d.amount[r] > n.free[r]
}

// fitsRest checks extended resources and host ports, which few Pods need.
func (n *node) fitsRest(d *demand) bool {
	for name, amount := range d.extended {
		if amount > n.extended[name] {
			return false
		}
	}
	return !n.portsTaken(d.ports)
}

// resourceScore rates how free and how evenly used the node's cpu and memory would be with d on it.
func (n *node) resourceScore(d *demand) float64 {
	usedCPU := min(1, (n.used[cpu]+d.weight[cpu])*n.perCapacity[cpu])
	usedMemory := min(1, (n.used[memory]+d.weight[memory])*n.perCapacity[memory])
	if d.packs {
		return weightPacked * 100 * (usedCPU + usedMemory) / 2
	}
	least := 100 * (2 - usedCPU - usedMemory) / 2
	balanced := 100 * (1 - math.Abs(usedCPU-usedMemory)/2)
	return weightLeast*least + weightBalanced*balanced
}
