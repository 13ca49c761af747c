package sched

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/wording"
)

// failureReasons records why a Pod fits on no node: for each reason, the number of nodes that it applies to. A reason
// is a wording.Code, or a text that suits every reader. A node that lacks several resources counts for each of them.
type failureReasons map[string]int

// everyNode replaces the number of nodes if the reason lies in the Pod itself, and so applies to every node.
const everyNode = 0

const reasonPortConflict = string(wording.PortConflict)

// diagnose returns why each node was rejected for the incoming Pod.
func (s *nodeSet) diagnose(in *incomingPod) failureReasons {
	if in.volumes != nil && in.volumes.blocked != "" {
		return failureReasons{in.volumes.blocked: everyNode}
	}
	reasons := failureReasons{}
	if in.requiredNode == "" {
		for i := range s.nodes {
			s.addReasons(int32(i), in, reasons)
		}
		return reasons
	}
	others := len(s.nodes)
	if i, ok := s.byName[in.requiredNode]; ok {
		s.addReasons(i, in, reasons)
		others--
	}
	if others > 0 {
		reasons[reasonNodeAffinity] += others
	}
	return reasons
}

// addReasons adds to reasons why node i was rejected for the incoming Pod.
func (s *nodeSet) addReasons(i int32, in *incomingPod, reasons failureReasons) {
	if reason := s.filter(i, in); reason != "" {
		reasons[reason]++
		return
	}
	s.nodes[i].addResourceReasons(in, reasons)
}

// addResourceReasons adds to reasons why the node has no room for the incoming Pod.
func (n *nodeInfo) addResourceReasons(in *incomingPod, reasons failureReasons) {
	if n.hasPortConflict(in.ports) {
		reasons[reasonPortConflict]++
		return
	}
	if n.free[pods] < 1 {
		reasons["Too many pods"]++
	}
	for r, name := range []string{cpu: "cpu", memory: "memory", disk: "ephemeral-storage"} {
		if n.isInsufficient(in, r) {
			reasons["Insufficient "+name]++
		}
	}
	for name, amount := range in.extended {
		if amount > n.extended[name] {
			reasons["Insufficient "+string(name)]++
		}
	}
}

// describeFailure says why the incoming Pod fits on no node.
func (v *clusterView) describeFailure(in *incomingPod, reasons failureReasons) string {
	text := reasons.message(wording.For(in.pod), len(v.nodes))
	return text + v.describeProjectNode(in.pod) + v.describeDataLocation(in.volumes)
}

// wordedFor replaces the reasons that are codes with their texts. Several codes may have the same one.
func (r failureReasons) wordedFor(reader wording.Reader) failureReasons {
	worded := failureReasons{}
	for reason, count := range r {
		worded[reader.Text(wording.Code(reason))] += count
	}
	return worded
}

// message returns the reasons in the format of kube-scheduler; nodes is the total number of nodes.
func (r failureReasons) message(reader wording.Reader, nodes int) string {
	if nodes == 0 {
		return "no nodes available to schedule pods"
	}
	parts := make([]string, 0, len(r))
	for reason, count := range r.wordedFor(reader) {
		if count == everyNode {
			parts = append(parts, reason)
			continue
		}
		parts = append(parts, fmt.Sprintf("%d %s", count, reason))
	}
	slices.Sort(parts)
	return fmt.Sprintf("0/%d nodes are available: %s.", nodes, strings.Join(parts, ", "))
}
