package api

import (
	"fmt"
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// newcomersWait is how long a rebuilt cluster waits for the first of its former nodes before it admits new ones.
	// There may be none left.
	newcomersWait = 2 * time.Minute
	// nodeBits is the prefix length of a node's Pod range.
	nodeBits = 24
)

// freeRange chooses the Pod range of a node. To keep the addresses of running Pods after a rebuild, it prefers the
// node's previous range, or the range that its Pods are in. Otherwise it takes the lowest free range. A new node gets
// no range while former nodes may still return to claim theirs.
func freeRange(r state.Reader, clusterCIDR string, req link.Registration) (string, error) {
	whole, err := netip.ParsePrefix(clusterCIDR)
	if err != nil {
		return "", fmt.Errorf("podCIDR of the cluster: %w", err)
	}
	bits := max(nodeBits, whole.Bits())
	taken := rangesOfNodes(r)
	for _, p := range rangesOf(req) {
		if p, err := p.Addr().Prefix(bits); err == nil && whole.Contains(p.Addr()) && !taken[p] {
			return p.String(), nil
		}
	}
	if len(req.Pods) == 0 && othersMayReturn(r, taken) {
		return "", apierrors.NewServiceUnavailable("the cluster is being rebuilt: " +
			"new nodes can join once the earlier ones have had time to return")
	}
	for p := netip.PrefixFrom(whole.Masked().Addr(), bits); whole.Contains(p.Addr()); p = next(p) {
		if !taken[p] {
			return p.String(), nil
		}
	}
	return "", apierrors.NewServiceUnavailable(fmt.Sprintf(
		"every /%d of %s belongs to a node: give the cluster a larger spec.podCIDR", bits, clusterCIDR))
}

func rangesOfNodes(r state.Reader) map[netip.Prefix]bool {
	taken := map[netip.Prefix]bool{}
	for n := range state.List[*corev1.Node](r, "") {
		if p, err := netip.ParsePrefix(n.Spec.PodCIDR); err == nil {
			taken[p.Masked()] = true
		}
	}
	return taken
}

// rangesOf returns the range that a registering node had before, and the addresses of its Pods.
func rangesOf(req link.Registration) (all []netip.Prefix) {
	if p, err := netip.ParsePrefix(req.Node.Spec.PodCIDR); err == nil {
		all = append(all, p)
	}
	for i := range req.Pods {
		pod := &req.Pods[i]
		if ip, err := netip.ParseAddr(pod.Status.PodIP); err == nil && !object.PodFinished(pod) {
			all = append(all, netip.PrefixFrom(ip, ip.BitLen()))
		}
	}
	return all
}

// othersMayReturn reports whether nodes that the store does not know yet may still have ranges.
func othersMayReturn(r state.Reader, taken map[netip.Prefix]bool) bool {
	cluster := clusterOf(r)
	waiting := time.Since(cluster.CreationTimestamp.Time) < newcomersWait
	return object.IsRecovering(cluster) && (len(taken) > 0 || waiting)
}

// next returns the range of the same size that follows p, or the invalid prefix after the last one.
func next(p netip.Prefix) netip.Prefix {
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
