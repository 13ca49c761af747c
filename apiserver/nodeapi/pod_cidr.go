package nodeapi

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// newNodeDelay is how long a rebuilt cluster waits for the first of its former nodes before it admits new ones.
	// The wait is limited because no former node may be left.
	newNodeDelay = 2 * time.Minute
	// nodeMaskSize is the prefix length of a node's Pod range.
	nodeMaskSize = 24
)

// allocatePodCIDR chooses the Pod range of a node. To keep the addresses of running Pods after a rebuild, it prefers
// the node's previous range, or the range that its Pods are in. Otherwise it takes the lowest free range. A new node
// gets no range while former nodes may still return to reclaim their ranges.
func allocatePodCIDR(r state.Reader, clusterCIDR string, req nodeproto.Registration) (string, error) {
	clusterRange, err := netip.ParsePrefix(clusterCIDR)
	if err != nil {
		return "", fmt.Errorf("podCIDR of the cluster: %w", err)
	}
	bits := max(nodeMaskSize, clusterRange.Bits())
	allocated := allocatedCIDRs(r)
	for _, p := range previousCIDRs(req) {
		if p, err := p.Addr().Prefix(bits); err == nil && clusterRange.Contains(p.Addr()) && !allocated[p] {
			return p.String(), nil
		}
	}
	if len(req.Pods) == 0 && formerNodesMayReturn(r, allocated) {
		return "", apierrors.NewServiceUnavailable("the cluster is being rebuilt: " +
			"new nodes can join once its previous nodes have had time to rejoin")
	}
	for p := netip.PrefixFrom(clusterRange.Masked().Addr(), bits); clusterRange.Contains(p.Addr()); p = nextPrefix(p) {
		if !allocated[p] {
			return p.String(), nil
		}
	}
	return "", apierrors.NewServiceUnavailable(fmt.Sprintf(
		"every /%d of %s is allocated to a node: set a larger spec.podCIDR on the Cluster", bits, clusterCIDR))
}

// reclaimPodCIDR frees the previous range of an awaited node, if a node without Pods from before the rebuild has it.
// The first node gets its range before the repository is read, when nothing tells a rebuild from a new cluster.
func reclaimPodCIDR(tx *state.Txn, cluster *object.Cluster, req nodeproto.Registration) {
	isFormer := func(pod *corev1.Pod) bool {
		return !podstatus.PodFinished(pod) && pod.CreationTimestamp.Before(&cluster.CreationTimestamp)
	}
	previous := previousCIDRs(req)
	hasFormerPods := slices.ContainsFunc(req.Pods, func(pod corev1.Pod) bool { return isFormer(&pod) })
	if len(previous) == 0 || !hasFormerPods || time.Since(cluster.CreationTimestamp.Time) > rebuildWindow {
		return
	}
	holder := nodeWithPodAddress(tx, previous[0].Addr())
	if holder == nil || !slices.Contains(volumes.AwaitedNodes(tx), req.Node.Name) {
		return
	}
	pods := slices.Collect(state.ListBy(tx, tables.PodsByNode, holder.Name))
	if !slices.ContainsFunc(pods, isFormer) {
		revokePodCIDR(tx, holder, pods)
	}
}

// nodeWithPodAddress returns the node that has joined with a range that contains an address, or nil.
func nodeWithPodAddress(r state.Reader, address netip.Addr) *corev1.Node {
	for node := range state.List[*corev1.Node](r, "") {
		if object.NodeJoined(node) && inPodCIDR(node)(address) {
			return node
		}
	}
	return nil
}

// revokePodCIDR removes a node's range and the addresses of its Pods. Its agent then registers again for a new range.
func revokePodCIDR(tx *state.Txn, node *corev1.Node, pods []*corev1.Pod) {
	node = node.DeepCopy()
	node.Spec.PodCIDR, node.Spec.PodCIDRs = "", nil
	tx.Update(node)
	for _, pod := range pods {
		if pod.Spec.HostNetwork || pod.Status.PodIP == "" || podstatus.PodFinished(pod) {
			continue
		}
		why := "node " + node.Name + " is getting another Pod range"
		pod = podstatus.MarkNotReady(pod, "SandboxChanged", why, time.Now())
		dropForeignAddresses(&pod.Status, pod, node)
		tx.SetStatus(pod)
	}
}

func allocatedCIDRs(r state.Reader) map[netip.Prefix]bool {
	allocated := make(map[netip.Prefix]bool, state.Len[*corev1.Node](r))
	for n := range state.List[*corev1.Node](r, "") {
		if p, err := netip.ParsePrefix(n.Spec.PodCIDR); err == nil {
			allocated[p.Masked()] = true
		}
	}
	return allocated
}

// previousCIDRs returns the range that a registering node had before, and the addresses of its Pods.
func previousCIDRs(req nodeproto.Registration) (all []netip.Prefix) {
	if p, err := netip.ParsePrefix(req.Node.Spec.PodCIDR); err == nil {
		all = append(all, p)
	}
	for i := range req.Pods {
		pod := &req.Pods[i]
		if ip, err := netip.ParseAddr(pod.Status.PodIP); err == nil && !podstatus.PodFinished(pod) {
			all = append(all, netip.PrefixFrom(ip, ip.BitLen()))
		}
	}
	return all
}

// formerNodesMayReturn reports whether nodes that the store does not know yet may still have ranges.
func formerNodesMayReturn(r state.Reader, allocated map[netip.Prefix]bool) bool {
	cluster := replica.Cluster(r)
	waiting := time.Since(cluster.CreationTimestamp.Time) < newNodeDelay
	return object.IsRecovering(cluster) && (len(allocated) > 0 || waiting)
}

// nextPrefix returns the range of the same size that follows p, or the invalid prefix after the last one.
func nextPrefix(p netip.Prefix) netip.Prefix {
	raw := p.Addr().AsSlice()
	for i := (p.Bits() - 1) / 8; i >= 0; i-- {
		step := byte(1)
		if i == (p.Bits()-1)/8 {
			step = 1 << (7 - (p.Bits()-1)%8)
		}
		raw[i] += step
		if raw[i] >= step {
			addr, _ := netip.AddrFromSlice(raw) // raw has the length of an address
			return netip.PrefixFrom(addr, p.Bits())
		}
	}
	return netip.Prefix{}
}

// hasPodCIDR reports whether a node keeps its Pod range. A commit can replace a range that the node has refused.
func hasPodCIDR(node *corev1.Node, cluster *object.Cluster) bool {
	own, err := netip.ParsePrefix(node.Spec.PodCIDR)
	all, _ := netip.ParsePrefix(object.PodCIDR(cluster)) // validated
	return err == nil && all.Overlaps(own)
}
