package health

import (
	"fmt"
	"net/netip"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/cluster/netpolicy"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	reasonBlocked = "BlockedByPolicy"
	partRouters   = "routers" // of the kind Node: watches which nodes are Ready, and their labels
)

func policiesIn(in *inputs, namespace string) *netpolicy.Policies {
	in.watch(Ref{Kind: kindPolicy, Namespace: namespace})
	known := oncePerRound(in, func() map[string]*netpolicy.Policies { return map[string]*netpolicy.Policies{} })
	if known[namespace] == nil {
		known[namespace] = netpolicy.In(in.view, namespace)
	}
	return known[namespace]
}

// judgeRouterAccess checks that NetworkPolicies let the routers reach a port. A node can always reach its own Pods.
func judgeRouterAccess(in *inputs, svc *corev1.Service, port *corev1.ServicePort, pods []*corev1.Pod) verdict {
	policies := policiesIn(in, svc.Namespace)
	if policies.IsEmpty() || !isRouted(in, svc, port.Port) {
		return verdict{}
	}
	for _, node := range someRouters(in) {
		for _, pod := range pods {
			target, exists := podspec.TargetPort(pod, port)
			if !exists || pod.Spec.NodeName == node.Name {
				continue
			}
			names := denyNode(policies, node, netpolicy.Connection{To: pod, Port: target})
			if len(names) == 0 {
				continue
			}
			text := wording.Name(svc).String() + " cannot be reached by the routers of other nodes"
			v := newVerdict(RefOf(svc), Degraded, reasonBlocked, text, "")
			denied := fmt.Sprintf("the routers to connect to port %d: allow the nodes with an ipBlock", target)
			v.Steps = append(v.Steps, policyStep(svc.Namespace, names[0], denied))
			return v
		}
	}
	return verdict{}
}

// denyNode returns the policies that deny a connection from every address of a node. Through a tunnel, a node has the
// first address of its Pod range.
func denyNode(policies *netpolicy.Policies, node *corev1.Node, c netpolicy.Connection) (names []string) {
	var addresses []netip.Addr
	if podRange, err := netip.ParsePrefix(node.Spec.PodCIDR); err == nil {
		addresses = append(addresses, podRange.Addr().Next())
	}
	for _, a := range node.Status.Addresses {
		if address, err := netip.ParseAddr(a.Address); err == nil {
			addresses = append(addresses, address)
		}
	}
	for _, address := range addresses {
		c.Node = address
		names = policies.DenyIngress(c)
		if len(names) == 0 {
			break
		}
	}
	return names
}

type readyRouters []*corev1.Node

func someRouters(in *inputs) readyRouters {
	in.watch(Ref{Kind: kindNode, Part: partRouters})
	return oncePerRound(in, func() (nodes readyRouters) {
		for node := range hosts.Routers(in.view) {
			if object.NodeReady(node) {
				nodes = append(nodes, node)
			}
			if len(nodes) == maxSample {
				break
			}
		}
		return nodes
	})
}

// blockingPolicy returns a step for the policy that denies a connection between two Pods, if there is one.
func blockingPolicy(in *inputs, c netpolicy.Connection) []Step {
	if c.From.UID == c.To.UID || c.From.Spec.HostNetwork {
		return nil
	}
	if names := policiesIn(in, c.From.Namespace).DenyEgress(c); len(names) > 0 {
		return []Step{policyStep(c.From.Namespace, names[0], "the outgoing connection")}
	}
	names := policiesIn(in, c.To.Namespace).DenyIngress(c)
	if len(names) == 0 {
		return nil
	}
	step := policyStep(c.To.Namespace, names[0], "the incoming connection")
	if tables.ProjectName(objectOf(in.view, step.Ref)) != "" {
		step.Text = "the two services share no network"
	}
	return []Step{step}
}

func policyStep(namespace, name, denied string) Step {
	ref := Ref{Kind: kindPolicy, Namespace: namespace, Name: name}
	return Step{Ref: ref, Text: ref.String() + " does not allow " + denied, Command: describeCommand(ref)}
}
