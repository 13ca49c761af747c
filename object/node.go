package object

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// AuthorityAnnotation of a Node identifies the CA that the node trusts and that signed its certificate, as the node
// last reported it.
const AuthorityAnnotation = "mainstay.dev/authority"

// MachineAnnotation of a Node identifies the machine that currently holds the node's name. It is the serial number in
// the subject of that machine's certificate; certificates of earlier machines with the same name are refused.
const MachineAnnotation = "mainstay.dev/machine"

// Restored is True for a Node that is only known from a restored snapshot. The condition goes away when the node's
// agent registers and reports its own conditions.
const Restored corev1.NodeConditionType = "Restored"

// Joined reports whether an agent has ever registered as this node. Otherwise the node is only declared, or known from
// a restored snapshot.
func Joined(node *corev1.Node) bool {
	if slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool { return c.Type == Restored }) {
		return false
	}
	return node.Spec.PodCIDR != "" || len(node.Status.Conditions) > 0
}

// NodeReady reports whether the node is Ready. A node without a Ready condition is not.
func NodeReady(node *corev1.Node) bool {
	return NodeCondition(node, corev1.NodeReady).Status == corev1.ConditionTrue
}

// NodeCondition returns the node's condition of a type. If there is none, its status is Unknown and its reason empty.
func NodeCondition(node *corev1.Node, of corev1.NodeConditionType) corev1.NodeCondition {
	for i := range node.Status.Conditions {
		if node.Status.Conditions[i].Type == of {
			return node.Status.Conditions[i]
		}
	}
	return corev1.NodeCondition{Type: of, Status: corev1.ConditionUnknown}
}

// RunsRouter reports whether a node should run a router once there is something to route. c may be nil.
func RunsRouter(c *Cluster, node *corev1.Node) bool {
	if !Joined(node) {
		return false
	}
	if c == nil || c.Spec.Router == nil {
		return true
	}
	for key, value := range c.Spec.Router.NodeSelector {
		if has, ok := node.Labels[key]; !ok || has != value {
			return false
		}
	}
	return true
}

// ReasonNodeSilent is the reason of a node's Ready condition while the node sends no heartbeats. Servers write it,
// never agents.
const ReasonNodeSilent = "NodeStatusUnknown"

// Silent reports whether the node has stopped sending heartbeats.
func Silent(node *corev1.Node) bool {
	ready := NodeCondition(node, corev1.NodeReady)
	return ready.Status == corev1.ConditionUnknown && ready.Reason == ReasonNodeSilent
}

func hasJoined(obj Object) bool { return Joined(obj.(*corev1.Node)) }
