package api

import (
	"context"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// nodeReport writes a node's report about itself and its Pods, in one transaction. Reports that come close together
// share a log entry: an idle server answers after one fsync, and a busy one writes few entries.
func (a *API) nodeReport(ctx context.Context, id Identity, req link.Report) error {
	if err := checkOwnNode(id, req.Node); err != nil {
		return err
	}
	a.seen(req.Node)
	if err := a.reports.depart(ctx); err != nil {
		return err
	}
	_, err := a.Store.Update(ctx, func(tx *state.Txn) error {
		find := liveNode
		if req.NodeStatus != nil && len(req.NodeStatus.Capacity) == 0 {
			find = knownNode // its engine does not answer, so it could not register again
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
				showDebug(tx, pod, s.Debug)
			}
			reportPod(tx, node, s)
		}
		for _, v := range req.Volumes {
			reportVolume(tx, req.Node, v)
		}
		for _, ref := range req.Removed {
			// Only a Pod that was being deleted is removed. One that vanished otherwise is still wanted.
			if pod, ok := boundPod(tx, req.Node, ref); ok && pod.DeletionTimestamp != nil {
				tables.RemovePod(tx, pod, time.Now())
			}
		}
		return nil
	})
	return err
}

// nodeStatus returns a node's status after a report. A report without a capacity comes from an agent whose engine does
// not answer; only the conditions are taken from such a report.
func nodeStatus(before, reported *corev1.NodeStatus) corev1.NodeStatus {
	if len(reported.Capacity) > 0 {
		return *reported
	}
	merged := *before
	merged.Conditions = slices.Clone(before.Conditions)
	for _, c := range reported.Conditions {
		at := slices.IndexFunc(merged.Conditions, func(old corev1.NodeCondition) bool { return old.Type == c.Type })
		if at < 0 {
			merged.Conditions = append(merged.Conditions, c)
		} else {
			merged.Conditions[at] = c
		}
	}
	return merged
}

// reportPod writes a Pod's status, unless the Pod has been replaced or is bound to another node.
func reportPod(tx *state.Txn, node *corev1.Node, s link.PodStatus) {
	pod, ok := boundPod(tx, node.Name, s.PodRef)
	if !ok {
		return
	}
	if object.OfJob(pod) && object.PodFinished(pod) && !object.FinalPhase(s.Status.Phase) {
		return // The node has lost the Pod's containers. Its Job has counted it, so it must not run again.
	}
	changed := *pod
	changed.Status = s.Status
	dropForeignAddresses(&changed.Status, pod, node)
	concealLastLines(tx, pod, &changed.Status)
	keepScheduled(&changed.Status, &pod.Status)
	tx.SetStatus(&changed)
}

// dropForeignAddresses removes the addresses that a Pod on this node cannot have. Otherwise a node could direct
// Services to foreign Pods and bypass NetworkPolicies. An address must be in the node's range or, for a Pod on the host
// network, be one of the node's own.
func dropForeignAddresses(status *corev1.PodStatus, pod *corev1.Pod, node *corev1.Node) {
	own := inRange(node)
	if pod.Spec.HostNetwork {
		own = isAddressOf(node)
	}
	foreign := func(text string) bool {
		ip, err := netip.ParseAddr(text)
		return err != nil || !own(ip)
	}
	if status.PodIP != "" && foreign(status.PodIP) {
		status.PodIP = ""
	}
	isForeign := func(ip corev1.PodIP) bool { return foreign(ip.IP) }
	if slices.ContainsFunc(status.PodIPs, isForeign) {
		status.PodIPs = slices.DeleteFunc(slices.Clone(status.PodIPs), isForeign)
	}
}

// inRange returns a function that reports whether an address is in the node's Pod range.
func inRange(node *corev1.Node) func(netip.Addr) bool {
	own, err := netip.ParsePrefix(node.Spec.PodCIDR)
	return func(ip netip.Addr) bool { return err == nil && own.Contains(ip) }
}

// isAddressOf returns a function that reports whether an address is the node's own.
func isAddressOf(node *corev1.Node) func(netip.Addr) bool {
	return func(ip netip.Addr) bool {
		return slices.ContainsFunc(node.Status.Addresses, func(a corev1.NodeAddress) bool {
			own, err := netip.ParseAddr(a.Address)
			return err == nil && own == ip
		})
	}
}

// keepScheduled keeps the parts of a status that come from the scheduler and the server, not from an agent.
func keepScheduled(status, before *corev1.PodStatus) {
	for _, kind := range []corev1.PodConditionType{corev1.DisruptionTarget, corev1.PodScheduled} {
		is := func(c corev1.PodCondition) bool { return c.Type == kind }
		if slices.ContainsFunc(status.Conditions, is) {
			continue
		}
		if i := slices.IndexFunc(before.Conditions, is); i >= 0 {
			status.Conditions = append([]corev1.PodCondition{before.Conditions[i]}, status.Conditions...)
		}
	}
	if status.QOSClass == "" {
		status.QOSClass = before.QOSClass
	}
}
