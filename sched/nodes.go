package sched

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// The common resources are indexes into arrays, which are faster than maps. Amounts have these units:
const (
	cpu    = iota // millicores
	memory        // bytes
	disk          // bytes of ephemeral storage
	pods
	numResources
)

// nodeSet holds the nodes with their Pods and free resources. Nodes are never added or removed, so all copies of a
// nodeSet show the same state.
type nodeSet struct {
	nodes  []nodeInfo // sorted by name, except for those that a Trial adds
	byName map[string]int32
}

// newNodeSet returns the nodes of r, without Pods. An added node replaces one of the same name.
func newNodeSet(r state.Reader, added []*corev1.Node) nodeSet {
	s := nodeSet{byName: map[string]int32{}}
	for n := range state.List[*corev1.Node](r, "") {
		s.add(n)
	}
	for _, n := range added {
		if i, exists := s.byName[n.Name]; exists {
			s.nodes[i] = newNodeInfo(n)
		} else {
			s.add(n)
		}
	}
	return s
}

func (s *nodeSet) add(n *corev1.Node) {
	s.byName[n.Name] = int32(len(s.nodes))
	s.nodes = append(s.nodes, newNodeInfo(n))
}

func (s *nodeSet) allPods() []*podInfo {
	var all []*podInfo
	for i := range s.nodes {
		all = append(all, s.nodes[i].pods...)
	}
	return all
}

// setPresent adds a Pod to its node or removes it. It does not update the scores.
func (s *nodeSet) setPresent(pi *podInfo, present bool) {
	if pi.present == present {
		return
	}
	pi.present = present
	delta := int32(-1)
	if present {
		delta = 1
	}
	s.nodes[pi.node].add(pi.requirements, int64(delta))
	for _, counter := range pi.counters {
		counter.add(pi, delta)
	}
}

func (s *nodeSet) setAllPresent(infos []*podInfo, present bool) {
	for _, pi := range infos {
		s.setPresent(pi, present)
	}
}

// nodeInfo is one node with its Pods and its free resources.
type nodeInfo struct {
	object           *corev1.Node
	ready            bool
	vacated          bool // a Trial has closed it
	free             [numResources]int64
	extended         map[corev1.ResourceName]int64 // free amounts of all other resources
	nonZeroRequested [2]float64                    // the sum of its Pods' nonZeroRequests
	inverseCapacity  [2]float64                    // 1/allocatable; 0 if nothing is allocatable
	ports            []hostPort
	pods             []*podInfo
}

// isLeaving reports whether the node's machine is about to be deleted.
func (n *nodeInfo) isLeaving() bool {
	return n.vacated ||
		slices.ContainsFunc(n.object.Spec.Taints, func(t corev1.Taint) bool { return t.Key == object.ScaleDownTaint })
}

func newNodeInfo(n *corev1.Node) nodeInfo {
	out := nodeInfo{object: n, ready: object.NodeReady(n)}
	for name, q := range n.Status.Allocatable {
		switch name {
		case corev1.ResourceCPU:
			out.free[cpu] = q.MilliValue()
		case corev1.ResourceMemory:
			out.free[memory] = q.Value()
		case corev1.ResourceEphemeralStorage:
			out.free[disk] = q.Value()
		case corev1.ResourcePods:
			out.free[pods] = q.Value()
		default:
			if out.extended == nil {
				out.extended = map[corev1.ResourceName]int64{}
			}
			out.extended[name] = q.Value()
		}
	}
	for _, r := range []int{cpu, memory} {
		if out.free[r] > 0 {
			out.inverseCapacity[r] = 1 / float64(out.free[r])
		}
	}
	return out
}

// add subtracts what a Pod needs from the node's free resources if sign is 1, and gives it back if sign is -1.
func (n *nodeInfo) add(req *podRequirements, sign int64) {
	for r, amount := range req.requests {
		n.free[r] -= sign * amount
	}
	n.nonZeroRequested[cpu] += float64(sign) * req.nonZeroRequests[cpu]
	n.nonZeroRequested[memory] += float64(sign) * req.nonZeroRequests[memory]
	for name, amount := range req.extended {
		if n.extended == nil {
			n.extended = map[corev1.ResourceName]int64{}
		}
		n.extended[name] -= sign * amount
	}
	if sign > 0 {
		n.ports = append(n.ports, req.ports...)
		return
	}
	for _, port := range req.ports {
		i := slices.Index(n.ports, port)
		n.ports = slices.Delete(n.ports, i, i+1)
	}
}

// isFeasible reports whether node i passes all filters for the incoming Pod.
func (s *nodeSet) isFeasible(i int32, in *incomingPod) bool {
	return s.nodes[i].fits(in) && s.filter(i, in) == ""
}

// filter returns why the incoming Pod may not use node i even if the node has room, or "" if it may.
func (s *nodeSet) filter(i int32, in *incomingPod) string {
	switch {
	case in.requiredNode != "" && in.requiredNode != s.nodes[i].object.Name:
		return reasonNodeAffinity
	case in.class.excluded[i] != "" || in.interPod == nil:
		return in.class.excluded[i]
	}
	return in.interPod.filter(i)
}

// fits reports whether the node has room for the incoming Pod.
func (n *nodeInfo) fits(in *incomingPod) bool {
	if n.free[pods] < 1 || n.isInsufficient(in, cpu) || n.isInsufficient(in, memory) || n.isInsufficient(in, disk) {
		return false
	}
	return in.onlyCommonResources() || n.fitsExtendedAndPorts(in)
}

// isInsufficient reports whether the node has too little of resource r for the incoming Pod. A Pod that requests none
// of it fits even on an overcommitted node.
func (n *nodeInfo) isInsufficient(in *incomingPod, r int) bool {
	return in.requests[r] > 0 && in.requests[r] > n.free[r]
}

// fitsExtendedAndPorts checks extended resources and host ports, which few Pods need.
func (n *nodeInfo) fitsExtendedAndPorts(in *incomingPod) bool {
	for name, amount := range in.extended {
		if amount > n.extended[name] {
			return false
		}
	}
	return !n.hasPortConflict(in.ports)
}
