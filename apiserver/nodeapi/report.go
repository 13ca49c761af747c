package nodeapi

import (
	"context"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/apiserver/agentproxy"
	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// applyReport writes a node's report about itself and its Pods, in one transaction. Reports that come close together
// share a log entry: an idle server responds after one fsync, and a busy server writes few entries.
func (h *Handler) applyReport(ctx context.Context, id auth.Identity, req nodeproto.Report) error {
	if err := checkOwnNode(id, req.Node); err != nil {
		return err
	}
	h.renewHeartbeat(req.Node)
	if err := h.reports.wait(ctx); err != nil {
		return err
	}
	_, err := h.Store.Update(ctx, func(tx *state.Txn) error {
		find := reachableNode
		if req.NodeStatus != nil && len(req.NodeStatus.Capacity) == 0 {
			find = replica.RegisteredNode // the node cannot register again while its engine is down
		}
		node, err := find(tx, req.Node)
		if err != nil {
			return err
		}
		if req.NodeStatus != nil {
			node = reportNode(tx, node, req.NodeStatus)
		}
		for _, s := range req.Statuses {
			if pod, ok := boundPod(tx, node.Name, s.PodRef); ok {
				setDebugContainers(tx, pod, s.Debug)
			}
			reportPod(tx, node, s)
		}
		for _, v := range req.Volumes {
			reportVolume(tx, req.Node, v)
		}
		if req.AllVolumes != nil {
			volumes.MarkMissing(tx, req.Node, *req.AllVolumes)
		}
		for _, ref := range req.Removed {
			// Only a Pod that was being deleted is removed. A Pod that disappeared for another reason must still run.
			if pod, ok := boundPod(tx, req.Node, ref); ok && pod.DeletionTimestamp != nil {
				tables.RemovePod(tx, pod, time.Now())
			}
		}
		return nil
	})
	return err
}

// mergeNodeStatus returns a node's status after a report. A report without a capacity comes from an agent whose engine
// does not respond; only the conditions are taken from such a report.
func mergeNodeStatus(before, reported *corev1.NodeStatus) corev1.NodeStatus {
	if len(reported.Capacity) > 0 {
		return *reported
	}
	merged := *before
	merged.Conditions = slices.Clone(before.Conditions)
	for _, c := range reported.Conditions {
		i := slices.IndexFunc(merged.Conditions, func(old corev1.NodeCondition) bool { return old.Type == c.Type })
		if i < 0 {
			merged.Conditions = append(merged.Conditions, c)
		} else {
			merged.Conditions[i] = c
		}
	}
	return merged
}

// reportPod writes a Pod's status, unless the Pod has been replaced or is bound to another node.
func reportPod(tx *state.Txn, node *corev1.Node, s nodeproto.PodStatus) {
	pod, ok := boundPod(tx, node.Name, s.PodRef)
	if !ok {
		return
	}
	if object.IsJobPod(pod) && podstatus.PodFinished(pod) && !podstatus.IsTerminalPhase(s.Status.Phase) {
		return // The node has lost the Pod's containers. The Job has counted the Pod, so it must not run again.
	}
	changed := *pod
	changed.Status = s.Status
	dropForeignAddresses(&changed.Status, pod, node)
	redactStatus(tx, pod, &changed.Status)
	dropMayStillRun(&changed.Status)
	keepServerConditions(&changed.Status, &pod.Status)
	tx.SetStatus(&changed)
}

// dropForeignAddresses removes the addresses that a Pod on this node cannot have. Otherwise a node could direct
// Services to foreign Pods and bypass NetworkPolicies. An address must be in the node's range or, for a Pod on the host
// network, be one of the node's own.
func dropForeignAddresses(status *corev1.PodStatus, pod *corev1.Pod, node *corev1.Node) {
	isAllowed := inPodCIDR(node)
	if pod.Spec.HostNetwork {
		isAllowed = isAddressOf(node)
	}
	foreign := func(text string) bool {
		ip, err := netip.ParseAddr(text)
		return err != nil || !isAllowed(ip)
	}
	if status.PodIP != "" && foreign(status.PodIP) {
		status.PodIP = ""
	}
	isForeign := func(ip corev1.PodIP) bool { return foreign(ip.IP) }
	if slices.ContainsFunc(status.PodIPs, isForeign) {
		status.PodIPs = slices.DeleteFunc(slices.Clone(status.PodIPs), isForeign)
	}
}

// inPodCIDR returns a function that reports whether an address is in the node's Pod range.
func inPodCIDR(node *corev1.Node) func(netip.Addr) bool {
	cidr, err := netip.ParsePrefix(node.Spec.PodCIDR)
	return func(ip netip.Addr) bool { return err == nil && cidr.Contains(ip) }
}

// isAddressOf returns a function that reports whether an address is the node's own. One of them is its gateway: the
// first address in its Pod range.
func isAddressOf(node *corev1.Node) func(netip.Addr) bool {
	pods, _ := netip.ParsePrefix(node.Spec.PodCIDR) // without a range, the gateway is zero
	gateway := pods.Masked().Addr().Next()
	return func(ip netip.Addr) bool {
		return ip == gateway || slices.ContainsFunc(node.Status.Addresses, func(a corev1.NodeAddress) bool {
			nodeIP, err := netip.ParseAddr(a.Address)
			return err == nil && nodeIP == ip
		})
	}
}

// dropMayStillRun removes a condition that any report disproves. Agents repeat the conditions that they do not own.
func dropMayStillRun(status *corev1.PodStatus) {
	matches := func(c corev1.PodCondition) bool { return c.Type == podproblem.MayStillRun }
	if slices.ContainsFunc(status.Conditions, matches) {
		status.Conditions = slices.DeleteFunc(slices.Clone(status.Conditions), matches)
	}
}

// keepServerConditions keeps the parts of a status that come from the scheduler and the server, not from an agent.
func keepServerConditions(status, before *corev1.PodStatus) {
	for _, conditionType := range []corev1.PodConditionType{corev1.DisruptionTarget, corev1.PodScheduled} {
		hasType := func(c corev1.PodCondition) bool { return c.Type == conditionType }
		if slices.ContainsFunc(status.Conditions, hasType) {
			continue
		}
		if i := slices.IndexFunc(before.Conditions, hasType); i >= 0 {
			status.Conditions = append([]corev1.PodCondition{before.Conditions[i]}, status.Conditions...)
		}
	}
	if status.QOSClass == "" {
		status.QOSClass = before.QOSClass
	}
}

// setDebugContainers copies the debug containers from a node's report into the Pod's spec, where kubectl looks for
// them.
func setDebugContainers(tx *state.Txn, pod *corev1.Pod, reported []corev1.EphemeralContainer) {
	var containers []corev1.EphemeralContainer
	for i := range reported {
		containers = append(containers, agentproxy.SupportedDebugFields(&reported[i]))
	}
	if !apiequality.Semantic.DeepEqual(containers, pod.Spec.EphemeralContainers) {
		changed := *pod
		changed.Spec.EphemeralContainers = containers
		tx.Update(&changed)
	}
}
