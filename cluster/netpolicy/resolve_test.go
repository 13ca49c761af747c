package netpolicy

import (
	"encoding/json"
	"net/netip"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/netpolicy/suite"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// TestResolveConformance compares resolved policies with their meaning according to Kubernetes' documentation.
func TestResolveConformance(t *testing.T) {
	for _, c := range suite.Cases() {
		t.Run(c.Name, func(t *testing.T) {
			r := statetest.New(t, objectsOf(c)...).View()
			var resolved []nodeproto.Policy
			for _, p := range c.Policies {
				resolved = append(resolved, roundTripJSON(t, Resolve(r, p)))
			}
			for probe := range c.Probes() {
				if got, want := allowed(resolved, probe), c.Allowed(probe); got != want {
					t.Errorf("%s: allowed = %t, want %t", probe, got, want)
				}
			}
		})
	}
}

func objectsOf(c suite.Cluster) (all []object.Object) {
	for _, ns := range c.Namespaces {
		all = append(all, ns)
	}
	for _, pod := range c.Pods {
		all = append(all, pod)
	}
	for _, p := range c.Policies {
		all = append(all, p)
	}
	return all
}

// allowed reports whether resolved policies allow a probe, as internal/nodeproto documents them.
func allowed(policies []nodeproto.Policy, p suite.Probe) bool {
	from := p.From.Status.PodIP
	to := p.To.Status.PodIP
	var egress, ingress []*[]nodeproto.PolicyRule
	for _, policy := range policies {
		if slices.Contains(policy.Pods, from) {
			egress = append(egress, policy.Egress)
		}
		if slices.Contains(policy.Pods, to) {
			ingress = append(ingress, policy.Ingress)
		}
	}
	return isOpen(egress, to, p) && isOpen(ingress, from, p)
}

// isOpen reports whether the policies of a Pod in one direction allow a probe from or to another address.
func isOpen(policies []*[]nodeproto.PolicyRule, other string, p suite.Probe) bool {
	restricted := false
	for _, rules := range policies {
		if rules == nil {
			continue
		}
		restricted = true
		if slices.ContainsFunc(*rules, func(r nodeproto.PolicyRule) bool { return isPeer(r, other) && isPort(r, p) }) {
			return true
		}
	}
	return !restricted
}

func isPeer(r nodeproto.PolicyRule, other string) bool {
	inside := func(cidr string) bool { return netip.MustParsePrefix(cidr).Contains(netip.MustParseAddr(other)) }
	inBlock := func(b nodeproto.PolicyBlock) bool { return inside(b.CIDR) && !slices.ContainsFunc(b.Except, inside) }
	return r.Anyone || r.EveryPod || slices.Contains(r.Addresses, other) || slices.ContainsFunc(r.Blocks, inBlock)
}

func isPort(r nodeproto.PolicyRule, p suite.Probe) bool {
	if len(r.Ports) == 0 {
		return !r.NoPort
	}
	return slices.ContainsFunc(r.Ports, func(q nodeproto.PolicyPort) bool {
		inRange := q.First == 0 || q.First <= p.Port && p.Port <= q.Last
		return q.Protocol == p.Protocol && inRange && (len(q.Pods) == 0 || slices.Contains(q.Pods, p.To.Status.PodIP))
	})
}

// Pods have no address of their own if they have terminated, have none yet, or share their node's.
func TestResolveIgnoresPodsWithoutOwnAddress(t *testing.T) {
	c := suite.Case("should deny ingress from pods on other namespaces") // all Pods of x are selected and are peers
	c.Pods[0].Status.Phase = corev1.PodFailed
	c.Pods[1].Spec.HostNetwork = true
	late := c.Pods[2].DeepCopy()
	late.Name = "late"
	late.Status = corev1.PodStatus{Phase: corev1.PodPending}
	c.Pods = append(c.Pods, late)
	r := statetest.New(t, objectsOf(c)...).View()
	got := Resolve(r, c.Policies[0])
	want := []string{c.Pods[2].Status.PodIP}
	if !slices.Equal(got.Pods, want) || !slices.Equal((*got.Ingress)[0].Addresses, want) {
		t.Errorf("resolved to %+v, want only %s", got, want)
	}
}

// roundTripJSON returns the policy as a node receives it. Encoding must not lose a restriction.
func roundTripJSON(t *testing.T, p nodeproto.Policy) (out nodeproto.Policy) {
	t.Helper()
	text, err := json.Marshal(p)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(text, &out); err != nil {
		t.Fatal(err)
	}
	return out
}
