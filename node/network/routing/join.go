package routing

import (
	"context"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

// joinTimeout limits WaitForNames. Servers need a fraction of it, and without them a Pod must still start (P5).
const joinTimeout = 3 * time.Second

// WaitForNames waits until this node serves the names of one of its Pods on Docker's networks, but at most for
// joinTimeout. NetworkPolicies then have the Pod's address too: servers resolve them before they write an
// EndpointSlice.
func (f *Follower) WaitForNames(ctx context.Context, uid types.UID, address string) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	f.await(ctx, func() bool { return f.memberAddresses(f.view)[uid] == address })
}

// WaitForService waits until the subscribers know a Service that gives a Pod names on Docker's networks, but at most
// for joinTimeout. The Pod's address may depend on them.
func (f *Follower) WaitForService(ctx context.Context, pod *corev1.Pod) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	f.await(ctx, func() bool {
		for service := range f.members {
			svc := f.view.Services[service]
			isCandidate := service.Namespace == pod.Namespace && svc != nil
			if isCandidate && labels.SelectorFromValidatedSet(svc.Spec.Selector).Matches(labels.Set(pod.Labels)) {
				return true
			}
		}
		return false
	})
}

// memberAddresses returns the address of each Pod that is on Docker's networks.
func (f *Follower) memberAddresses(n *nodeproto.Network) map[types.UID]string {
	addresses := map[types.UID]string{}
	for service := range f.members {
		for _, slice := range n.Slices[service] {
			addAddresses(addresses, slice)
		}
	}
	return addresses
}

func addAddresses(addresses map[types.UID]string, slice *discoveryv1.EndpointSlice) {
	for _, e := range slice.Endpoints {
		if e.TargetRef != nil && len(e.Addresses) > 0 && slice.Labels[nodeproto.DeclaredSliceLabel] == "" {
			addresses[e.TargetRef.UID] = e.Addresses[0]
		}
	}
}

// correctPolicies gives the view's policies the new addresses of local Pods on Docker's networks, until servers know
// them. Otherwise a project that restarts without servers would be cut off from itself. It reports whether the view's
// policies have changed in that way.
func (f *Follower) correctPolicies() bool {
	hadMoves := len(f.moves) > 0
	f.view.Policies = f.policies
	f.moves = movedAddresses(f.memberAddresses(f.received), f.memberAddresses(f.view))
	if len(f.moves) == 0 {
		return hadMoves
	}
	f.view.Policies = maps.Clone(f.policies)
	for key, p := range f.policies {
		moved := *p
		moved.Pods = f.moves.apply(p.Pods)
		moved.Ingress, moved.Egress = f.moves.applyToRules(p.Ingress), f.moves.applyToRules(p.Egress)
		f.view.Policies[key] = &moved
	}
	return true
}

// addressMoves maps old addresses to new ones. It maps an address to "" if its old Pod has lost it to another.
type addressMoves map[string]string

func movedAddresses(old, current map[types.UID]string) addressMoves {
	moves := addressMoves{}
	taken := map[string]bool{}
	for uid, from := range old {
		if to := current[uid]; to != from && to != "" {
			moves[from], taken[to] = to, true
		}
	}
	for _, from := range old {
		if taken[from] && moves[from] == "" {
			moves[from] = ""
		}
	}
	return moves
}

func (m addressMoves) apply(addresses []string) (moved []string) {
	for _, address := range addresses {
		if to, isMoved := m[address]; !isMoved {
			moved = append(moved, address)
		} else if to != "" {
			moved = append(moved, to)
		}
	}
	slices.Sort(moved)
	return moved
}

func (m addressMoves) applyToRules(rules *[]nodeproto.PolicyRule) *[]nodeproto.PolicyRule {
	if rules == nil {
		return nil
	}
	moved := slices.Clone(*rules)
	for i := range moved {
		moved[i].Addresses = m.apply(moved[i].Addresses)
	}
	return &moved
}
