package overview

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Node summarizes a Node. If the user may not list nodes, it has only a name and Pods.
type Node struct {
	Item
	Address string `json:"address,omitempty"`
	Version string `json:"version,omitempty"`
	CPU     int64  `json:"cpu,omitempty"`    // allocatable, in millicores
	Memory  int64  `json:"memory,omitempty"` // allocatable, in bytes
	Pods    int    `json:"pods"`             // the visible Pods that have not finished
}

// Server summarizes a Server. Its Status is its role.
type Server struct {
	Item
	Address string `json:"address"`
	Version string `json:"version,omitempty"`
}

// NodePool summarizes a NodePool.
type NodePool struct {
	Item
	Ready    int32 `json:"ready"`
	Machines int32 `json:"machines"`
	Min      int32 `json:"min"`
	Max      int32 `json:"max"`
}

// Machine summarizes a Machine. Its Status is its phase.
type Machine struct {
	Item
	Pool    string `json:"pool"`
	Message string `json:"message,omitempty"` // why it stays, or why it is deleted
}

// Nodes is the view of all nodes, node pools and servers.
type Nodes struct {
	SeesNodes bool           `json:"seesNodes"`
	Nodes     List[Node]     `json:"nodes"`
	Pools     List[NodePool] `json:"pools"`
	Machines  List[Machine]  `json:"machines"`
	Servers   List[Server]   `json:"servers"`
}

// Nodes returns the nodes and the servers. A user who may not list nodes gets those that run the user's Pods.
func (v *Viewer) Nodes() Nodes {
	pods := map[string]int{}
	for node := range list[*corev1.Node](v.Objects, "") {
		pods[node.Name] = 0
	}
	for _, namespace := range v.Objects.namespacesWithVisiblePods("") {
		for pod := range state.List[*corev1.Pod](v.Objects.View, namespace) { // a count needs no redaction
			if pod.Spec.NodeName != "" && !podstatus.PodFinished(pod) {
				pods[pod.Spec.NodeName]++
			}
		}
	}
	var nodes []Node
	for name, count := range pods {
		node := v.nodeNamed(name)
		node.Pods = count
		nodes = append(nodes, node)
	}
	return Nodes{
		SeesNodes: v.Objects.mayList(object.KindFor[*corev1.Node](), ""),
		Nodes:     worstOf(nodes, maxRows),
		Pools:     worstOf(v.nodePools(), maxRows),
		Machines:  worstOf(v.machines(), maxRows),
		Servers:   worstOf(v.servers(), maxRows),
	}
}

func (v *Viewer) nodeNamed(name string) Node {
	ref := health.Ref{Kind: "Node", Name: name}
	node, ok := get[*corev1.Node](v.Objects, "", name)
	if !ok {
		return Node{Item: Item{Ref: ref}}
	}
	n := Node{
		Item:    v.Health.itemOf(ref),
		Version: node.Status.NodeInfo.KubeletVersion,
		CPU:     node.Status.Allocatable.Cpu().MilliValue(),
		Memory:  node.Status.Allocatable.Memory().Value(),
	}
	if len(node.Status.Addresses) > 0 {
		n.Address = node.Status.Addresses[0].Address
	}
	n.Status = nodeStatus(node)
	return n
}

func nodeStatus(node *corev1.Node) string {
	switch {
	case !object.NodeReady(node):
		return "NotReady"
	case node.Spec.Unschedulable:
		return "Cordoned"
	}
	return "Ready"
}

func (v *Viewer) nodePools() (all []NodePool) {
	for pool := range list[*object.NodePool](v.Objects, "") {
		all = append(all, NodePool{
			Item:     v.Health.itemOf(health.RefOf(pool)),
			Ready:    pool.Status.Ready,
			Machines: pool.Status.Machines,
			Min:      pool.Spec.Min,
			Max:      ptr.Deref(pool.Spec.Max, 0),
		})
	}
	return all
}

func (v *Viewer) machines() (all []Machine) {
	for m := range list[*object.Machine](v.Objects, "") {
		item := Item{Ref: health.RefOf(m), Status: string(m.Status.Phase)}
		all = append(all, Machine{Item: item, Pool: m.Spec.Pool, Message: m.Status.Message})
	}
	return all
}

func (v *Viewer) servers() (all []Server) {
	for server := range list[*object.Server](v.Objects, "") {
		item := v.Health.itemOf(health.RefOf(server))
		item.Status = server.Role()
		all = append(all, Server{Item: item, Address: server.Spec.Address, Version: server.Spec.Version})
	}
	return all
}

// NodePage is the view of one node.
type NodePage struct {
	Node   Node        `json:"node"`
	Pods   List[Pod]   `json:"pods"`
	Events List[Event] `json:"events"`
	Findings
}

// NodePage returns the view of one node. name must not be "".
func (v *Viewer) NodePage(name string) NodePage {
	var pods []Pod
	for pod := range listBy(v.Objects, tables.PodsByNode, name) {
		pods = append(pods, v.podOf(pod))
	}
	var described []object.Object
	if node, ok := get[*corev1.Node](v.Objects, "", name); ok {
		described = append(described, node)
	}
	page := NodePage{Node: v.nodeNamed(name), Pods: worstOf(pods, maxPods), Events: eventsOf(v.Objects, described)}
	page.Findings = v.Health.findingOf(page.Node.Ref)
	return page
}
