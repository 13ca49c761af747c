package sched

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/composetext"
)

// failureReasons records why a Pod fits on no node: for each reason, the number of nodes that it applies to. A node
// that lacks several resources counts for each of them.
type failureReasons map[string]int

// everyNode replaces the number of nodes if the reason lies in the Pod itself, and so applies to every node.
const everyNode = 0

const reasonPortConflict = "node(s) didn't have free ports for the requested pod ports"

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
	text := reasons.inWordsOf(in.pod).message(len(v.nodes))
	text += v.describeProjectNode(in.pod) + v.describeDataLocation(in.volumes)
	if in.pod.Labels[object.ComposeProjectLabel] == "" {
		return text
	}
	return composetext.Reword(v.current, in.pod, text)
}

// composeReasons has the reasons that name a key for the service of a Compose project.
var composeReasons = map[string]string{
	reasonPortConflict:         "node(s) already use a port that the service publishes under ports",
	reasonNodeAffinity:         "node(s) didn't match deploy.placement.constraints, platform or the project's node",
	reasonAntiAffinity:         reasonMaxReplicas,
	reasonExistingAntiAffinity: reasonMaxReplicas,
	reasonVolumeNodeAffinity:   "node(s) don't have its volumes",
	reasonNoVolume:             "node(s) can't provide a volume of its x-mainstay.class and size",
	reasonVolumeOnOtherNode:    "node(s) can't mount a volume that is used on another node",
	reasonVolumeInUse:          "node(s) can't mount a volume until its last user has stopped",
	reasonUnschedulable:        "node(s) are cordoned",
	reasonTaint:                "node(s) are drained or have another taint",
}

const reasonMaxReplicas = "node(s) have reached deploy.placement.max_replicas_per_node"

// inWordsOf returns the reasons in the words of the file that declares a Pod.
func (r failureReasons) inWordsOf(p *corev1.Pod) failureReasons {
	if p.Labels[object.ComposeProjectLabel] == "" {
		return r
	}
	reworded := failureReasons{}
	for reason, count := range r {
		reworded[cmp.Or(composeReasons[reason], reason)] += count
	}
	return reworded
}

// message returns the reasons as kube-scheduler words them; nodes is the total number of nodes.
func (r failureReasons) message(nodes int) string {
	if nodes == 0 {
		return "no nodes available to schedule pods"
	}
	parts := make([]string, 0, len(r))
	for reason, count := range r {
		if count == everyNode {
			parts = append(parts, reason)
			continue
		}
		parts = append(parts, fmt.Sprintf("%d %s", count, reason))
	}
	slices.Sort(parts)
	return fmt.Sprintf("0/%d nodes are available: %s.", nodes, strings.Join(parts, ", "))
}
